"""The removal of a setup, also of one that an earlier release has made."""

import py_compile
import re
import shutil
import sys

import pytest
import salt.loader
import yaml
from pve_corosync.pillar import lossy_links
from pve_corosync.setup.deployment import SIGNATURE

from tests.support.builders.adoption import answers
from tests.support.fakes.imitated_master import (
    MODULES,
    SERVED,
    ImitatedMaster,
    list_codes,
    observe_cluster,
    open_master,
)
from tests.support.package_layout import REPO
from tests.support.simulator import simulation

pytestmark = [pytest.mark.slow, pytest.mark.releases]

TWO_LINKS = {0: "vrack", 1: "public"}
LIFT = ("state.apply", "corosync.links", 'pillar={"corosync": {"leave_lossy_links": false}}')


@pytest.fixture
def master():
    with open_master(ImitatedMaster) as master:
        yield master


def observe_with_timers(**options):
    """Return the facts of ``prod``, whose link 0 has the timers of ``leave_lossy_links``."""
    facts = observe_cluster("prod", [1, 2], TWO_LINKS, **options)
    timers = lossy_links.TIMERS | {"knet_ping_precision": "64"}
    lines = "".join(f"    {key}: {value}\n" for key, value in sorted(timers.items())) + "    linknumber: 0\n"
    for node in facts.values():
        node["runtime"]["interfaces"] = {"0": timers}
        for copy in ("local", "cluster_file"):
            node[copy]["text"] = node[copy]["text"].replace("    linknumber: 0\n", lines)
    return facts


def edit_pillar(master, name, edit):
    """Edit a pillar on the master; no node has refreshed its own since."""
    pillar = yaml.safe_load(master.read(f"srv/pillar/{name}.sls"))
    edit(pillar["corosync"])
    master.write({f"srv/pillar/{name}.sls": yaml.safe_dump(pillar)})


def drop_second_link(pillar):
    del pillar["layouts"]["nominal"]["links"][1]


def list_applied(master):
    return [call for call in master.calls if call[1] == "state.apply"]


@pytest.mark.parametrize("is_key_off", [False, True])
def test_the_removal_lifts_the_timers_once_the_watch_cannot_set_them_again(master, is_key_off):
    master.facts = observe_with_timers()
    master.type(protect=True)
    if is_key_off:
        edit_pillar(master, "corosync", lambda pillar: pillar.pop(lossy_links.KEY))
    master.type("remove")
    unwatch, lift = list_applied(master)
    assert "corosync.watch" in unwatch[2] and lift == (master.minions, *LIFT)


def install_rules(master, links):
    master.facts = observe_cluster("prod", [1, 2], links)
    master.type(protect=False)
    for facts in master.facts.values():
        facts["manages_firewall"] = True


def list_staying_links(report):
    assert report["result"] == "done"
    return [item["data"]["link"] for item in report["findings"] if item["code"] == "setup-link-stays"]


@pytest.mark.parametrize(("links", "number"), [(TWO_LINKS, 1), ({0: "public"}, 0)])
def test_the_removal_is_refused_beside_a_public_link_that_only_our_rules_protect(master, links, number):
    install_rules(master, links)
    master.other_firewalls = {master.minions[0]}
    error = master.refuse("remove")
    assert (error["code"], error["data"]["link"], error["forceable"]) == ("setup-link-stays", number, True)
    assert master.refuse("remove", force="setup-link-stay")["code"] == "force-unknown"
    assert "pve_firewall.remove" not in [call[1] for call in master.calls]
    assert "force=setup-link-stays" in master.type("remove", test=True, force=error["code"])["next"][0]
    assert list_staying_links(master.type("remove", force=error["code"])) == [number]


@pytest.mark.parametrize(
    ("in_pillar", "running"),
    [({0: "vrack"}, TWO_LINKS), ({0: "vrack"}, {0: "public"})],
    ids=["extra", "moved"],
)
def test_the_removal_is_refused_beside_a_public_link_that_the_pillar_lacks(master, in_pillar, running):
    """As after an edit of the pillar that nobody has applied, or a link that another tool has added."""
    install_rules(master, in_pillar)
    for minion, facts in observe_cluster("prod", [1, 2], running).items():
        master.facts[minion] = facts | {"manages_firewall": True}
    error = master.refuse("remove")
    assert (error["code"], error["data"]["link"]) == ("setup-link-stays", max(running))


def test_a_later_cluster_does_not_hide_the_public_link_of_an_earlier_one(master):
    master.facts = observe_cluster("prod", [1, 2], TWO_LINKS) | observe_cluster("test", [3, 4], {0: "vrack"})
    master.type(protect=False)
    for facts in master.facts.values():
        facts["manages_firewall"] = True
    assert master.refuse("remove")["code"] == "setup-link-stays"


def test_the_removal_goes_on_once_the_public_link_is_gone(master):
    install_rules(master, {0: "vrack"})
    assert list_staying_links(master.type("remove")) == []


def test_the_removal_names_the_nodes_without_quorum(master):
    master.type()
    master.facts = observe_cluster("prod", [1, 2], dead=["vrack"])
    assert master.refuse("remove")["data"] == {"cluster": "prod", "nodes": ["pve1", "pve2"]}


def test_the_removal_only_warns_if_another_firewall_closes_the_ports_on_every_node(master):
    install_rules(master, TWO_LINKS)
    master.other_firewalls = {*master.minions}
    assert list_staying_links(master.type("remove")) == [1]


@pytest.mark.parametrize("is_refreshed", [False, True])
@pytest.mark.parametrize(
    "edit", [drop_second_link, lambda pillar: pillar.update(token=9000)], ids=["link", "token"]
)
def test_the_removal_is_refused_if_lifting_the_timers_would_apply_an_edit(master, edit, is_refreshed):
    master.facts = observe_with_timers()
    master.type(protect=True)
    edit_pillar(master, "corosync", edit)
    if is_refreshed:
        master.call(master.minions, "saltutil.refresh_pillar")
    error = master.refuse("remove")
    assert (error["code"], error["data"], list_applied(master)) == ("setup-in-use", {"cluster": "prod"}, [])


def test_the_removal_leaves_the_edit_of_a_cluster_without_timers_unapplied(master):
    master.facts = observe_with_timers() | observe_cluster("test", [4, 5], TWO_LINKS)
    master.type()
    edit_pillar(master, "corosync-test", drop_second_link)
    assert master.type("remove")["result"] == "done"
    assert [call[0] for call in list_applied(master) if call[1:] == LIFT] == [master.minions[:2]]


def test_the_removal_is_refused_while_the_timers_keep_a_link_out(master):
    master.facts = observe_with_timers()
    master.type(protect=True)
    master.facts = observe_with_timers(dead=["vrack"])
    assert master.refuse("remove")["data"] == {"cluster": "prod", "link": 0}
    assert list_applied(master) == []


def test_the_removal_needs_every_node_and_every_cluster(master):
    master.type()
    master.other_clusters = ["test"]
    assert master.refuse("remove")["data"] == {"clusters": ["test"]}
    master.offline = {master.minions[1]}
    assert master.refuse("remove")["data"] == {"cluster": "prod", "nodes": ["pve2"]}


def test_the_removal_is_refused_while_the_administrator_assigns_a_state(master):
    master.write({"srv/salt/top.sls": "base: {'pve*': [corosync]}"})
    master.type()
    assert master.refuse("remove")["data"] == {"states": ["corosync"]}


@pytest.mark.parametrize(("edited", "kept"), [("corosync", {"corosync"}), ("top", {"corosync", "top"})])
def test_the_removal_keeps_and_names_an_edited_file(master, edited, kept):
    master.type()
    path = master.root / f"srv/pillar/{edited}.sls"
    path.write_text(path.read_text() + "# mine\n")
    report = master.type("remove")
    assert report["result"] == "done" and {path.stem for path in master.root.rglob("*.sls")} == kept
    assert [(item["code"], item["data"]) for item in report["findings"]] == [
        ("setup-kept", {"path": str(path)})
    ]


def test_the_removal_keeps_a_module_that_the_administrator_has_put_in_place_of_ours(master):
    master.type()
    master.write({f"{MODULES}/runners/corosync.py": "# mine"})
    assert master.type("remove")["result"] == "done"
    assert master.read(f"{MODULES}/runners/corosync.py") == "# mine"


def compile_runners(master):
    """Leave the bytecode that a master leaves when it loads its runners."""
    folder = master.root / MODULES / "runners"
    for path in folder.glob("*.py"):
        py_compile.compile(path, folder / f"__pycache__/{path.stem}.{sys.implementation.cache_tag}.pyc")


def list_runners(master):
    """Return the files from which Salt would load a runner, apart from its own."""
    files = salt.loader.runner(master.read_options()).file_mapping
    return {name for name, (path, *_) in files.items() if path.startswith(str(master.root))}


def test_salt_loads_no_runner_from_bytecode_after_an_upgrade_or_the_removal(master):
    for name in ("corosync", "retired"):
        (master.package / f"_runners/{name}.py").write_bytes(SIGNATURE)
    master.type()
    master.write({f"{MODULES}/runners/own.py": "import pve_corosync", f"{MODULES}/runners/lost.py": ""})
    compile_runners(master)
    (master.root / MODULES / "runners/lost.py").unlink()  # the administrator's, and now only bytecode

    (master.package / "_runners/retired.py").unlink()
    assert master.type()["result"] == "done"
    assert list_runners(master) == {"corosync", "own", "lost"}
    assert master.type("remove")["result"] == "done"
    assert list_runners(master) == {"own", "lost"}
    assert {path.name.split(".")[0] for path in master.root.rglob("*.pyc")} == {"own", "lost"}


@pytest.fixture
def stored(request, master):
    """The master that setup of a release has left, by default of 0.10.0, moved into the temporary folder."""
    source = REPO / f"tests/compat/stored/{getattr(request, 'param', 'b0a412d9')}-setup"
    shutil.copytree(source, master.root, dirs_exist_ok=True)
    if not (source / "etc").exists():  # 0.14.0 writes the configuration as 0.11.0 does
        source = source.with_name("7ea02e5b-setup")
    shutil.copytree(source / "etc/salt", master.root / "etc", dirs_exist_ok=True)
    shutil.rmtree(master.root / "etc/salt", ignore_errors=True)
    for path in (*master.root.glob("etc/**/*"), master.root / "opt/pve-corosync/created.json"):
        if path.is_file():
            master.write({path: re.sub(r"/srv/|/opt/|(?<=root_dir: )/", r"HERE\g<0>", path.read_text())})
    link = master.root / "opt/pve-corosync/current"
    if link.exists():
        copy = link.read_text()  # the link is stored as a file
        link.unlink()
        link.symlink_to(copy)
    master.facts = answers(simulation.Sim({0: "vrack"}, ["pve1", "pve2", "pve3"]).observed())
    return master


def test_a_master_of_0_10_0_is_upgraded_and_removed_whole(stored):
    before, options = stored.read_files(), stored.read_options()
    assert stored.list_warnings() == []
    report = stored.type()
    assert (report["result"], list_codes(report), stored.read_options()) == ("done", [], options)
    after = stored.read_files()
    gone = {
        f"{MODULES}/modules/corosync_version.py",
        "opt/pve-corosync/copy-js867bng/states/orch/failover.sls",
    }
    assert {name for name in before if after.get(name) != before[name]} == gone
    assert gone.isdisjoint(after) and (stored.root / SERVED / "orch/reboot.sls").exists()
    assert stored.type("remove")["result"] == "done"
    assert stored.read_files() == {"etc/master": before["etc/master"]}


@pytest.mark.parametrize("stored", ["7ea02e5b"], indirect=True)
def test_a_protected_master_of_0_11_0_keeps_its_files_and_is_removed_whole(stored):
    before, options = stored.read_files(), stored.read_options()
    report = stored.type()
    assert (report["result"], list_codes(report), stored.read_options()) == ("done", [], options)
    assert before.items() <= stored.read_files().items()
    assert stored.type("remove")["result"] == "done"
    assert stored.read_files() == {"etc/master": before["etc/master"]}


@pytest.mark.parametrize("stored", ["0a10e829"], indirect=True)
def test_the_top_files_of_0_14_0_leave_a_removed_node_out_and_are_removed_as_setups_own(stored):
    before = stored.read_files()
    report = stored.type()
    assert (report["result"], list_codes(report)) == ("done", [])
    assert before.items() <= stored.read_files().items()
    assert all(stored.read_top(minion) and stored.read_pillar(minion) for minion in stored.minions)
    assert stored.read_top("pve4.site.example") == stored.read_pillar("pve4.site.example") == {}
    assert stored.type("remove")["result"] == "done"
    assert stored.read_files() == {"etc/master": before["etc/master"]}


def test_a_top_file_of_0_10_0_takes_a_second_cluster(stored):
    stored.facts |= observe_cluster("test", [4, 5])
    assert list_codes(stored.type()) == ["protect-link", "protect-public"]
    clusters = [stored.read_pillar(minion)["corosync"]["cluster_name"] for minion in stored.minions]
    assert clusters == ["prod"] * 3 + ["test"] * 2
