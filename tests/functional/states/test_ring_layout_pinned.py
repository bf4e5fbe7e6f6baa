"""A failover stays until somebody says otherwise: what a run notes on a node, what highstate makes of it."""

import json
import time

import pytest
from pve_corosync import conf as corosync_conf
from pve_corosync import render
from pve_corosync.node import runs
from salt.exceptions import SaltInvocationError

from tests.support.fakes._corosync_world import PUBLIC, VRACK
from tests.support.fakes._pve_world import put
from tests.support.fakes._two_nodes import Pair, members

pytestmark = pytest.mark.slow

PLACE = "var/lib/pve-corosync/reached.json"
NOTE = {
    "format": 1,
    "cluster": "prod",
    "layout": "degraded",
    "wanted": "nominal",
    "version": 5,
    "since": None,
    "by": "root",
    "run": "run1",
    "why": None,
    "until": None,
}


def noted(node):
    path = node.root / PLACE
    return json.loads(path.read_text()) if path.exists() else None


def links(pair):
    """The addresses of the one file that all have."""
    (text,) = pair.texts()
    return {n: link["addresses"] for n, link in corosync_conf.parse(text).links().items()}


def highstate(pair, **more):
    with pair.pmxcfs():
        return pair.state("corosync.ring_layout", "links", **more)


# ---- the note


def test_a_run_that_ends_leaves_its_note_on_the_node_and_the_facts_have_it(pair):
    begun = time.time()
    pair.call("corosync.stage", "run1", [])
    assert pair.call("corosync.finish", "run1", reached=NOTE) is True
    record = noted(pair.one)
    assert begun <= record["since"] == record["time"] <= time.time()
    assert NOTE | {"since": record["since"], "time": record["time"]} == record
    assert (pair.one.root / PLACE).stat().st_mode & 0o777 == 0o600
    assert pair.call("corosync.facts")["reached"] == record
    pair.two.file(PLACE, json.dumps(record | {"version": 4}))
    assert pair.observe()["nodes"]["pve2"]["reached"]["version"] == 4, "over ssh, too"


def test_work_that_moves_nothing_leaves_the_note_as_it_is(pair):
    pair.call("corosync.finish", "run1", reached=NOTE)
    before = noted(pair.one)
    pair.call("corosync.finish", "run2")
    assert noted(pair.one) == before


def test_a_newer_note_is_not_overwritten_by_a_run_that_ends_late(pair):
    pair.call("corosync.finish", "run2", reached=NOTE)
    pair.call("corosync.finish", "run1", reached=NOTE | {"version": 4, "layout": "nominal"})
    assert noted(pair.one)["layout"] == "degraded"
    pair.one.file(
        PLACE, json.dumps(noted(pair.one) | {"version": 90})
    )  # of a cluster that was made anew since
    pair.call("corosync.finish", "run3", reached=NOTE | {"layout": "nominal"})
    assert noted(pair.one)["layout"] == "nominal"


def test_a_note_is_kept_on_a_node_that_has_lost_its_local_file(pair):
    pair.call("corosync.finish", "run1", reached=NOTE)
    pair.one.local.unlink()
    pair.call("corosync.finish", "run2", reached=NOTE | {"version": 4, "layout": "nominal"})
    assert noted(pair.one)["layout"] == "nominal"


def test_a_note_that_is_passed_on_keeps_the_time_of_its_failover(pair):
    pair.call("corosync.finish", "run1", reached=NOTE | {"since": 1000.0})
    assert noted(pair.one)["since"] == 1000.0


def test_a_bad_note_is_refused_and_the_lock_is_given_back(pair):
    pair.call("corosync.stage", "run1", [])
    with pytest.raises(SaltInvocationError, match="version"):
        pair.call("corosync.finish", "run1", reached=NOTE | {"version": "x"})
    assert pair.one.salt.run(runs.holder) is None and noted(pair.one) is None


def test_a_full_disk_loses_the_note_and_not_the_lock(pair):
    pair.call("corosync.stage", "run1", [])
    (pair.one.root / PLACE).mkdir(parents=True)  # nothing can be written in its place
    assert pair.call("corosync.finish", "run1", reached=NOTE) is True
    assert pair.one.salt.run(runs.holder) is None


# ---- highstate


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    """The cluster after a failover that somebody typed on pve1, made once."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("socket.gethostname", lambda: "pve1.example")
        pair = Pair(tmp_path_factory.mktemp("scene"), patch)
        with pair.pmxcfs():
            assert pair.call("corosync.apply", "degraded")["result"] == "reached"
        pair.keep()
        yield pair


@pytest.fixture
def moved(scene):
    scene.restore()
    assert links(scene) == {0: PUBLIC, 1: VRACK}
    return scene


@pytest.mark.nightly
def test_highstate_leaves_the_cluster_where_a_failover_took_it(moved):
    for test in (True, False, False):
        ret = highstate(moved, test=test)
        assert (ret["result"], ret["changes"]) == (True, {}), ret
        assert links(moved) == {0: PUBLIC, 1: VRACK}
        said = " ".join(ret["comment"].split())
        since = time.strftime("%Y-%m-%d at %H:%M", time.localtime(noted(moved.one)["since"]))
        assert said.startswith(
            f"prod stays on degraded: corosync.apply on pve1 moved it there on {since} (run "
        ), said
        assert "To fail back to nominal: salt-run corosync.failback" in said


def test_a_node_without_a_layout_record_adopts_that_of_a_peer(moved):
    """It was reinstalled, or did its part before the others finished the failover."""
    record = noted(moved.one)
    moved.two.file(PLACE, json.dumps(record))
    (moved.one.root / PLACE).unlink()
    ret = highstate(moved)
    assert (ret["result"], ret["changes"]) == (True, {}) and "stays on degraded" in ret["comment"], ret
    assert noted(moved.one) | {"time": 0} == record | {"time": 0}


@pytest.mark.nightly
def test_a_damaged_note_ends_no_failover(moved):
    record = noted(moved.one)
    moved.one.file(PLACE, '{"format": 1, "lay')
    for ret in (highstate(moved), moved.state("pve_node.primary", "names", test=True)):
        assert ret["changes"] == {}, ret
    assert highstate(moved)["result"] is False and links(moved) == {0: PUBLIC, 1: VRACK}
    moved.two.file(PLACE, json.dumps(record))
    assert highstate(moved)["result"] is True and noted(moved.one)["layout"] == "degraded"


def test_a_layout_that_has_left_the_pillar_ends_no_failover(moved):
    del moved.pillar["layouts"]["degraded"]
    ret = highstate(moved)
    assert (ret["result"], ret["changes"]) == (False, {}) and "corosync.failback" in ret["comment"], ret
    assert links(moved) == {0: PUBLIC, 1: VRACK} and noted(moved.one)["layout"] == "degraded"


def test_highstate_repairs_drift_towards_the_active_layout(moved):
    text = moved.one.local.read_text()
    put(moved.two.local, f"# by hand\n{text}")
    ret = highstate(moved)
    assert ret["result"] is True and ret["changes"] and "stays on degraded" in ret["comment"], ret
    assert links(moved) == {0: PUBLIC, 1: VRACK}


@pytest.mark.nightly
def test_highstate_applies_a_changed_layout_of_the_pillar(moved):
    moved.pillar["layouts"]["spare"] = {"links": {0: {"network": "vrack"}, 1: {"network": "public"}}} | {
        "primary": "vrack"
    }
    moved.pillar["layout"] = "spare"
    ret = highstate(moved)
    assert ret["result"] is True and ret["changes"] and "stays" not in ret["comment"], ret
    assert links(moved) == {0: VRACK, 1: PUBLIC}


@pytest.mark.nightly
@pytest.mark.parametrize("by", ["pillar", "state"])
def test_a_layout_that_the_configuration_names_is_no_failover(moved, by):
    """The pillar or the state names the failover layout for a time, and then no more."""
    if by == "pillar":
        moved.pillar["layout"] = "degraded"
    ret = highstate(moved, **({"layout": "degraded"} if by == "state" else {}))
    assert (ret["result"], ret["changes"], "stays" in ret["comment"]) == (True, {}, False), ret
    moved.pillar["layout"] = "nominal"
    assert highstate(moved)["changes"] and links(moved) == {0: VRACK}


@pytest.mark.nightly
def test_the_layout_home_fails_the_cluster_back(moved):
    tested = highstate(moved, test=True, home=True)
    assert tested["result"] is None and tested["changes"]
    ret = highstate(moved, home=True)
    assert ret["result"] is True and ret["changes"] == tested["changes"]
    assert links(moved) == {0: VRACK}
    ret = highstate(moved)
    assert (ret["changes"], "stays" in ret["comment"]) == ({}, False), "it is over"


@pytest.mark.nightly
def test_a_planned_failover_lasts_in_spite_of_what_each_highstate_repeats(moved):
    """The state may say `home: True` or name a layout. A person changes the pillar, or types failback."""
    until = time.time() + 60
    moved.one.file(PLACE, json.dumps(noted(moved.one) | {"until": until, "why": "ticket"}))
    for how in ({}, {"home": True}, {"layout": "nominal"}, {"home": True, "layout": "nominal"}):
        ret = highstate(moved, **how)
        assert (ret["result"], ret["changes"]) == (True, {}) and "ticket" in ret["comment"], (how, ret)
        assert noted(moved.one)["until"] == until, "nor does it forget the plan"
    moved.one.file(PLACE, json.dumps(noted(moved.one) | {"until": time.time()}))
    assert highstate(moved, home=True)["changes"] and links(moved) == {0: VRACK}


@pytest.mark.nightly
def test_a_typed_apply_leaves_the_failover_only_for_a_named_layout(moved):
    with moved.pmxcfs():
        ret = moved.call("corosync.apply")
        assert (ret["result"], ret["layout"]) == ("already", "degraded")
        ret = moved.call("corosync.apply", "nominal")
    assert (ret["result"], ret["layout"]) == ("reached", "nominal")
    assert links(moved) == {0: VRACK} and noted(moved.one)["layout"] == "nominal"


def test_a_rejoin_leaves_a_node_with_quorum_where_it_is(moved):
    ret = moved.call("corosync.apply", rejoin=True)
    assert (ret["result"], ret["layout"]) == ("already", "degraded") and len(links(moved)) == 2
    assert "degraded" in render.format_report(ret)[0]
    ret = moved.call("corosync.apply", "nominal", rejoin=True)
    assert (ret["retcode"], ret["findings"][0]["code"]) == (2, "argument-bad")


@pytest.fixture
def known(moved):
    """After one look at all nodes a node knows by itself that there is nothing to do."""
    for node in moved.both:
        put(
            node.pve / ".members",
            members(**PUBLIC).replace('"version": 5', f'"version": {noted(moved.one)["version"]}'),
        )
        node.daemon(announced=noted(moved.one)["version"])
    highstate(moved)
    return moved


@pytest.mark.nightly
def test_a_node_records_that_the_pillar_names_the_failover_layout(known):
    """Also where there is nothing to do: without a note of it, the return would be no change."""
    known.pillar["layout"] = "degraded"
    ret = highstate(known)
    assert (ret["result"], ret["changes"]) == (True, {}) and noted(known.one)["wanted"] == "degraded", ret
    asked = len(known.one.calls("ssh "))
    assert highstate(known)["changes"] == {} and len(known.one.calls("ssh ")) == asked, "once is enough"
    known.pillar["layout"] = "nominal"
    assert highstate(known)["changes"] and links(known) == {0: VRACK}


def test_after_one_check_of_all_nodes_highstate_keeps_the_failover_without_asking_peers(known):
    moved = known
    entries = [highstate(moved)["comment"]]
    asked = len(moved.one.calls("ssh "))
    entries.append(highstate(moved)["comment"])
    assert entries[0] == entries[1] and "stays on degraded" in entries[0]
    assert len(moved.one.calls("ssh ")) == asked
    assert moved.call("corosync.proved", hold=True)["away"]["layout"] == "degraded"
    assert moved.call("corosync.proved")["unproved"], "typed, it is about the pillar's layout"


def test_names_and_certificates_follow_the_layout_that_is_held(moved):
    """Both nodes have their names on the vRack, as in the pillar's layout."""
    assert moved.call("pve_node.hold_primary", test=True)["changes"]["hosts"]
    assert "hosts" not in moved.call("pve_node.hold_primary", "nominal", test=True)["changes"]
