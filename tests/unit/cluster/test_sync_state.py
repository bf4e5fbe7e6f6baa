"""cluster.sync_state: a node with other code takes part in nothing, and one with an older pillar is told."""

import collections

import pytest
from pve_corosync.adapters import managed_cluster, master
from pve_corosync.cluster import sync_state
from pve_corosync.cluster.node import Presence
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.node import files, upgrade
from pve_corosync.pillar.digest import compute_digest

from tests.support.builders.clusters import as_cluster
from tests.support.simulator.simulation import Sim

HERE = {"core": "aaa", "modules": "bbb"}


def nodes_of(facts):
    return as_cluster({"nodes": facts}).answered


def test_the_core_is_read_again_only_after_a_file_has_changed(tmp_path, monkeypatch):
    source = tmp_path / "node/files.py"
    source.parent.mkdir()
    source.write_text("old")
    monkeypatch.setattr(files, "__file__", str(source))
    first = files.digest_core()
    with monkeypatch.context() as patch:
        patch.delattr(files, "read")
        assert files.digest_core() == first

    source.write_text("newer")
    edited = files.digest_core()
    (tmp_path / "added.py").touch()
    assert len({first, edited, files.digest_core()}) == 3


def test_the_digest_is_that_of_the_files_and_of_nothing_else(tmp_path):
    # synced, and installed: a node asks with the file of its module, a master with that of its runner
    synced, installed = tmp_path / "one/modules/corosync.py", tmp_path / "two/_modules/corosync.py"
    for path in (synced, installed):
        path.parent.mkdir(parents=True)
        path.write_text("import pve_corosync\n")
        path.with_name("another.py").write_text(f"x = '{path}'\n")
        path.with_suffix(".pyc").write_text(str(path))
    runner = str(tmp_path / "two/_runners/corosync.py")
    first = files.code(str(synced))
    assert first == files.code(str(installed)) == files.code(runner) and all(first.values())
    installed.write_text("import pve_corosync  # newer\n")
    assert files.code(runner)["modules"] != first["modules"]
    assert files.code(str(tmp_path / "none/runners/corosync.py")) == {"core": first["core"], "modules": None}


def test_other_code_is_an_error_that_names_the_node_and_the_sync():
    nodes = {"pve1": {"code": dict(HERE)}, "pve2": {"code": HERE | {"core": "old"}}, "pve3": {}}
    found = sync_state.check_code(MINIONS, nodes_of(nodes), HERE)
    assert [item["data"]["node"] for item in found] == ["pve2", "pve3"] and errors(found) == found
    assert found[0]["remedy"].startswith("salt two saltutil.sync_all")
    assert format_message("answer/old-code") in found[1]["text"]
    assert sync_state.check_code(MINIONS, nodes_of(nodes), HERE, skip=["pve2", "pve3"]) == []
    core = nodes_of({"pve1": {"code": {"core": "aaa", "modules": "x"}}})
    assert sync_state.check_code(MINIONS, core, {"core": "aaa"}) == []


@pytest.mark.parametrize("quorate, severity", [(True, "error"), (False, "warning"), (None, "error")])
def test_other_code_does_not_keep_a_cluster_without_quorum(quorate, severity):
    nodes = {name: {"code": {"core": name}, "quorum": {"quorate": quorate}} for name in ("pve1", "pve2")}
    assert {item["severity"] for item in sync_state.check_code(MINIONS, nodes_of(nodes), HERE)} == {severity}


@pytest.mark.parametrize("peer_runs, severity", [(True, "warning"), (False, "error")])
def test_other_code_does_not_keep_a_failover_from_going_on_while_a_link_is_down(peer_runs, severity):
    sim = Sim({0: "public", 1: "vrack"}, ("pve1", "pve2", "pve3"), dead={"vrack"} if peer_runs else ())
    sim.daemons["pve3"].runs = peer_runs
    found = sync_state.check_code(MINIONS, as_cluster(sim).answered, HERE)
    assert {item["severity"] for item in found} == {severity}


def test_other_code_stops_no_failover_from_a_link_that_drops_large_packets():
    sim = Sim({0: "vrack"}, ("pve1", "pve2", "pve3"))
    sim.drop_large("vrack")
    found = sync_state.check_code(MINIONS, as_cluster(sim).answered, HERE)
    assert {item["severity"] for item in found} == {"warning"}


def test_where_all_nodes_agree_the_master_is_behind():
    nodes = {name: {"code": {"core": "new", "modules": "bbb"}} for name in MINIONS}
    (item,) = sync_state.check_code(MINIONS, nodes_of(nodes), HERE)
    assert item["remedy"].startswith(
        "salt-run saltutil.sync_all, then: salt -L pve1,two,three saltutil.sync_all"
    )


def test_a_minion_that_answers_with_an_error_is_distinguished_from_an_unreachable_one():
    said = {"return": "'corosync.facts' is not available.", "success": False, "retcode": 254}
    observed, _ = decode_cluster({"pve1": "pve1", "pve2": "pve2"}, {"pve1": said})
    assert observed.silent == ["pve1", "pve2"] and list(observed.refusals) == ["pve1"]


def test_a_minion_that_is_being_upgraded_answers_soon():
    error = f"'corosync' __virtual__ returned False: {upgrade.UNDER_WAY}"
    said = {"return": error, "success": False, "retcode": 254}
    observed, (item,) = decode_cluster({"pve1": "pve1"}, {"pve1": said})
    assert observed.presence("pve1") is Presence.UPGRADES
    assert item["data"]["error"] == upgrade.UNDER_WAY and "restart" not in item["remedy"]


def test_a_minion_with_files_of_two_releases_needs_a_restart():
    """Another sync would change nothing."""
    text = "'corosync' __virtual__ returned False: module 'pve_corosync.node.files' has no attribute 'Failed'"
    said = {"return": text, "success": False, "retcode": 1}
    _, (item,) = decode_cluster({"pve1": "pve1"}, {"pve1": said})
    assert item["remedy"].startswith("salt pve1 service.restart salt-minion")
    assert item["text"] == f"pve1: {format_message('answer/two-releases', error=text)}"


# ---- an older pillar is told, though the master compiles one pillar only -----------------------------------


PILLAR = {"cluster_name": "prod", "nodes": {"pve1": {}, "pve2": {"minion": "two"}}, "skip": ["x", 1, None]}
MINIONS = {"pve1": "pve1", "pve2": "two", "pve3": "three"}
SAME = compute_digest(PILLAR)


def test_order_and_transport_make_no_other_digest():
    msgpack = pytest.importorskip("msgpack")
    turned = collections.OrderedDict((key, PILLAR[key]) for key in reversed(PILLAR))
    sent = msgpack.unpackb(msgpack.packb(PILLAR | {"layouts": {0: (1, 2)}}), strict_map_key=False)
    assert compute_digest(turned) == SAME
    assert compute_digest(sent) == compute_digest(PILLAR | {"layouts": {0: (1, 2)}}) != SAME
    assert compute_digest(None) == "" != compute_digest({})


@pytest.mark.parametrize("other", [{"skip": ["x", None, 1]}, {"cluster_name": "\udc80"}, {"nodes": {1: {}}}])
def test_every_pillar_value_changes_the_digest(other):
    assert compute_digest(PILLAR | other) != SAME


def test_a_node_with_an_older_pillar_is_reported_with_the_refresh_command():
    nodes = {"pve1": {"pillar": SAME}, "pve2": {"pillar": "old"}, "pve3": {}}
    (item,) = sync_state.check_pillar(MINIONS, nodes_of(nodes), PILLAR)
    assert (item["code"], item["data"]) == ("pillar-differs", {"nodes": ["pve2"]})
    assert item["remedy"].startswith("salt two saltutil.refresh_pillar;") and errors([item]) == []
    assert sync_state.check_pillar(MINIONS, nodes_of(nodes), PILLAR, skip=["pve2"]) == []
    (item,) = sync_state.check_pillar(MINIONS, nodes_of(nodes | {"pve3": {"pillar": ""}}), PILLAR)
    assert item["data"]["nodes"] == ["pve2", "pve3"]
    assert item["remedy"].startswith("salt -L two,three saltutil.refresh_pillar;")


def test_a_node_without_a_pillar_is_reported():
    (item,) = sync_state.check_pillar(MINIONS, nodes_of({"pve2": {"pillar": ""}}), PILLAR)
    assert (item["code"], item["data"]) == ("pillar-differs", {"nodes": ["pve2"]})


def test_every_command_that_asks_all_nodes_reports_the_sync_state(tmp_path):
    facts = {"node": "pve1", "runtime": None, "links": {}, "pmxcfs": {"mounted": False, "writable": False}}
    pillar = {
        "cluster_name": "prod",
        "nodes": {"pve1": {"nodeid": 1, "addresses": {"vrack": "10.66.0.1"}}},
        "layouts": {"nominal": {"links": {0: {"network": "vrack"}}, "primary": "vrack"}},
        "layout": "nominal",
    }
    site = managed_cluster.ManagedCluster(
        master.Master(
            {"cachedir": str(tmp_path)},
            client=None,
            bus=None,
            accepted=lambda target, kind: {"pve1"},
            pillar=lambda minion: {"corosync": pillar},
            fire=None,
            jid="1",
        ),
        None,
        None,
    )
    for theirs, codes in ((compute_digest(pillar), []), ("old", ["pillar-differs"])):
        answer = {"pve1": {"return": facts | {"pillar": theirs}}}
        site.call_nodes = lambda *_, answer=answer: answer
        assert [item["code"] for item in site.gather()[1]] == codes
