"""Setup on temporary folders, with Salt's own loader of configurations and imitated commands."""

import os
import pwd
import random
import stat
import sys
import zipfile

import pytest
import yaml
from pve_corosync import render
from pve_corosync.adapters import cluster_store
from pve_corosync.node import files, hardware, subprocesses
from pve_corosync.pillar import lossy_links
from pve_corosync.setup import master_change

from tests.support.fakes.imitated_master import (
    DROP_IN,
    MODULES,
    REACTORS,
    SERVED,
    ImitatedMaster,
    list_codes,
    list_edits,
    observe_cluster,
    open_master,
)
from tests.support.needs import need

pytestmark = [pytest.mark.slow, pytest.mark.releases]

ROOTS = "file_roots:\n  base: [HERE/own]\n  dev: [HERE/dev]\n"
REACTOR = "reactor:\n  - 'site/*': [salt://site.sls]\n"


@pytest.fixture
def master():
    with open_master(ImitatedMaster) as master:
        yield master


CONFIGURATIONS = {
    "bare": {},
    "main file": {"etc/master": ROOTS + REACTOR},
    "drop-ins": {"etc/master.d/roots.conf": ROOTS, "etc/master.d/reactor.conf": REACTOR},
    "both": {"etc/master": ROOTS.replace("own", "dead") + REACTOR, "etc/master.d/roots.conf": ROOTS},
    "empty keys": {"etc/master": "reactor:\n", "etc/master.d/a.conf": "", "etc/master.d/b.conf": "reactor:"},
    "saved on Windows": {"etc/master": "\ufeff# Zürich\r\n" + (ROOTS + REACTOR).replace("\n", "\r\n")},
    "JSON": {"etc/master": '{"file_roots": {"base": ["HERE/Zürich 1/"], "2024": ["HERE/old"]}}'},
    "anchors": {"etc/master": "---\nfile_roots:\n  base: &both [HERE/own]\n  dev: *both\n"},
    "a glob": {"etc/master": "file_roots: {base: ['HERE/formulas/*']}", "formulas/a/a.sls": ""},
    "another include": {"etc/master": f"include: more\n{ROOTS}", "etc/more": "timeout: 9"},
    "a later drop-in": {"etc/master.d/zzz.conf": ROOTS + REACTOR},
    "master.d included again": {
        "etc/master": f"include: master.d/*\n{ROOTS}",
        "etc/master.d/a.conf": REACTOR,
    },
    "included by an included file": {"etc/master": "include: more", "etc/more": "include: ./master.d/*.conf"},
    "an editor's backup": {"etc/master": ROOTS, "etc/master.d/roots.conf~": "file_roots: {base: [HERE/a]}"},
}


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_the_configuration_gains_only_our_entries_and_loses_them_again(master, name):
    master.write(CONFIGURATIONS[name] | {f"{MODULES}/runners/own.py": "import pve_corosync\n"})
    own_files, own = master.read_files(), master.read_options()
    preview = master.type(test=True)
    assert master.read_files() == own_files
    assert master.type()["done"] == preview["done"]
    assert master.read_options() == master.add_own_entries(own)
    installed = master.read_files()
    assert master.list_warnings() == []
    assert master.type()["result"] == "already"
    preview = master.type("remove", test=True)
    assert master.read_files() == installed
    assert master.type("remove")["done"] == preview["done"]
    assert master.read_files() == own_files
    assert master.type("remove")["result"] == "already"


def test_a_master_that_is_a_guest_of_the_cluster_gets_a_warning_and_its_setup(master, monkeypatch):
    guests = {"100": {"runs": True, "ids": ["bc:24:11:00:00:01"]}}
    answer = master._answer
    monkeypatch.setattr(hardware, "list_machine_ids", lambda: ["bc:24:11:00:00:01"])
    monkeypatch.setattr(
        master, "_answer", lambda *call: guests if "pve_guests.list" in call else answer(*call)
    )
    report = master.type()
    assert report["retcode"] == 0 and report["done"]
    assert list_codes(report).count("master-inside") == 1


def draw_configuration(draw):
    """Return the texts of a main file and of others, which set the two keys and include each other."""

    def draw_settings(name):
        settings = {
            "file_roots": {env: [f"HERE/{name}/{env}"] for env in ["base", "dev"][: draw.randint(1, 2)]},
            "reactor": draw.choice([None, [{f"{name}/*": [f"salt://{name}.sls"]}], [{"a": "salt://a.sls"}]]),
        }
        return {key: value for key, value in settings.items() if draw.random() < 0.35}

    names = ["master.d/a.conf", "master.d/_b.conf", "master.d/zzz.conf", "master.d/c.yml", "more/d.conf"]
    texts = {name: draw_settings(name[-6]) for name in names if draw.random() < 0.5}
    patterns = ["master.d/*", "master.d/*.conf", "HERE/etc/master.d/z*", "more/*", "../etc/m*.d/*", "nested"]
    texts["nested"] = {"include": draw.choice(patterns[:-1])}
    texts["master"] = draw_settings("main") | {"include": draw.sample(patterns, draw.randint(0, 2))}
    return {f"etc/{name}": yaml.safe_dump(settings) for name, settings in texts.items()}


@pytest.mark.parametrize("seed", range(25))
def test_on_a_drawn_configuration_a_second_setup_changes_nothing_and_the_removal_restores_all(master, seed):
    master.write(draw_configuration(random.Random(seed)))
    own_files, own = master.read_files(), master.read_options()
    if master.type()["result"] == "refused":
        assert master.refuse()["data"]["reason"] in ("include", "later")
        assert master.read_files() == own_files
        return
    installed = master.read_files()
    assert master.read_options() == master.add_own_entries(own) and master.list_warnings() == []
    assert master.type()["result"] == "already" and master.read_files() == installed
    assert master.type("remove")["result"] == "done"
    assert (master.read_files(), master.read_options()) == (own_files, own)


@pytest.mark.parametrize(
    ("reason", "texts"),
    [
        ("include", {"etc/master": "include: more", "etc/more": ROOTS}),
        ("reactor", {"etc/master": "reactor: HERE/map", "map": "- 'site/*': [salt://site.sls]"}),
        ("backend", {"etc/master": "fileserver_backend: [gitfs]"}),
        ("base", {"etc/master": "file_roots: {__env__: [HERE/own]}"}),
        ("base", {"etc/master": "file_roots: {base: HERE/own}"}),
        ("unread", {"etc/master": "default_include: other.d/*.conf"}),
        ("later", {"etc/master.d/zzz.conf": "reactor:"}),
        ("syntax", {"etc/master": ROOTS + ROOTS}),
        ("syntax", {"etc/master.d/roots.conf": ROOTS.replace("  ", "\t")}),
        ("encoding", {"etc/master": "# Zürich\n".encode("latin-1")}),
        ("encoding", {"etc/master.d/a.conf": REACTOR.encode("utf-16")}),
    ],
)
def test_what_cannot_be_merged_is_refused(master, reason, texts):
    master.write(texts)
    assert master.refuse()["data"]["reason"] == reason


def test_setup_goes_on_once_the_printed_settings_are_there(master):
    master.write({"etc/master": "include: HERE/panel/*.conf", "panel/roots.conf": ROOTS})
    master.write({"panel/groups.conf": "nodegroups: {hosts: 'pve*'}"})
    own = master.read_options()
    master.merge("panel/roots.conf", master.refuse(tgt="N@hosts")["data"]["lines"])
    assert master.type(tgt="N@hosts")["result"] == "done"
    assert master.read_options() == master.add_own_entries(own) and master.list_warnings() == []
    assert master.type(tgt="N@hosts")["result"] == "already"
    (kept,) = master.type("remove", tgt="N@hosts")["findings"]
    assert (kept["code"], kept["data"]) == ("setup-kept", {"keys": ["file_roots", "reactor"]})


def test_a_drop_in_that_the_formula_deletes_is_reported_before_and_after(master):
    master.write({"etc/master.d/f_defaults.conf": ROOTS, "etc/master.d/reactor.conf": REACTOR})
    wanted = master.add_own_entries(master.read_options())
    assert "setup-managed" in list_codes(master.type())
    (master.root / DROP_IN).unlink()
    assert master.list_warnings() == ["setup-outdated"]
    master.type()
    assert master.read_options() == wanted and master.list_warnings() == []


def test_status_accepts_a_master_whose_own_files_have_all_entries(master):
    master.type()
    (master.root / DROP_IN).rename(master.root / "etc/master.d/f_defaults.conf")
    assert master.list_warnings() == [] and list_codes(master.type()) == []
    assert not (master.root / DROP_IN).exists()


@pytest.mark.parametrize(("mode", "wanted"), [(0o644, 0o644), (0o640, 0o600), (0o600, 0o600)])
def test_the_drop_in_is_no_easier_to_read_than_the_file_that_it_repeats(master, mode, wanted):
    master.write({"etc/master": f"user: root\n{REACTOR}"})
    master.type()
    (master.root / "etc/master").chmod(mode)
    master.type()
    assert stat.S_IMODE((master.root / DROP_IN).stat().st_mode) == wanted
    assert master.type()["result"] == "already"


def test_a_master_that_is_not_root_can_read_a_private_drop_in(master):
    need(root=True)
    master.write({"etc/master": f"user: nobody\n{REACTOR}"})
    (master.root / "etc/master").chmod(0o600)
    master.type()
    status = (master.root / DROP_IN).stat()
    assert (stat.S_IMODE(status.st_mode), status.st_gid) == (0o640, pwd.getpwnam("nobody").pw_gid)


def test_root_writes_the_cache_as_the_user_who_owns_it(master):
    """Otherwise the master's own sync could not replace these files."""
    need(root=True)
    user = pwd.getpwnam("nobody")
    cache = (master.root / MODULES).parent
    cache.mkdir(parents=True)
    os.chown(cache, user.pw_uid, user.pw_gid)
    master.root.parent.chmod(0o755)
    master.type()
    assert {(path.owner(), path.stat().st_gid) for path in cache.rglob("*")} == {("nobody", user.pw_gid)}
    assert (cache / "extmods/runners/corosync.py").exists() and (master.root / DROP_IN).owner() == "root"


@pytest.mark.parametrize("edit", [ROOTS, REACTOR])
def test_a_hidden_edit_is_reported_until_setup_runs_again(master, edit):
    master.type()
    master.write({"etc/master": edit})
    assert master.list_warnings() == ["setup-outdated"]
    master.type()
    options = master.read_options()
    assert master.list_warnings() == []
    assert "dev" in options["file_roots"] or "site/*" in options["reactor"][0]


def test_a_hidden_reactor_file_that_cannot_be_read_does_not_break_status(master):
    master.type()
    master.write({"etc/master": "reactor: HERE/missing"})
    assert master.list_warnings() == ["setup-outdated"]


def test_the_reactors_of_an_installation_by_hand_stay_as_they_are(master):
    without_rebuild = [row for row in REACTORS if "corosync/*/rebuild/*" not in row]
    master.write({"etc/master.d/pve-corosync.conf": yaml.safe_dump({"reactor": without_rebuild})})
    master.type()
    assert master.read_options()["reactor"] == without_rebuild


def test_the_copy_takes_the_place_of_the_package_in_the_main_file(master):
    package = "extras-3.10/saltext/pve_corosync/sls"
    master.write({"etc/master": ROOTS.replace("own", f"own, HERE/{package}")})
    master.write({f"{package}/_runners/corosync.py": ""})
    master.type()
    assert master.read_options()["file_roots"]["base"] == [f"{master.root}/own", f"{master.root}/{SERVED}"]


BEACONS, WATCH = "salt/beacon/*/corosync/*", "salt://reactor/watch.sls"


@pytest.mark.parametrize(
    ("entry", "is_run"),
    [
        ({BEACONS: [WATCH, "salt://own.sls"]}, True),
        ({BEACONS: [f"{WATCH}?saltenv=prod"]}, True),
        ({BEACONS: WATCH}, True),
        ({"salt/beacon/*": [WATCH]}, True),
        ({BEACONS: f"{WATCH}.old"}, False),
        ({BEACONS: [WATCH], "site/*": ["salt://site.sls"]}, False),
        (None, False),
    ],
)
def test_a_reactor_is_added_unless_salt_runs_it_already(master, entry, is_run):
    master.write({"etc/master": yaml.safe_dump({"reactor": [entry]})})
    master.type()
    assert master.read_options()["reactor"] == [entry, *REACTORS[is_run:]]


def test_a_module_of_the_administrator_is_not_overwritten(master):
    master.write({"etc/master": "extension_modules: HERE/modules", "modules/runners/corosync.py": "# mine"})
    assert master.refuse()["data"] == {"place": f"{master.root}/modules", "files": ["runners/corosync.py"]}


@pytest.mark.parametrize("root", ["checkout/states", "extras-3.10/saltext/pve_corosync/sls"])
def test_another_copy_that_would_stay_in_front_is_refused(master, root):
    master.write({"etc/master.d/a.conf": ROOTS.replace("own", root), f"{root}/_runners/corosync.py": ""})
    assert master.refuse()["code"] == "setup-conflict"


@pytest.mark.parametrize("name", ["orch/reboot.sls", "_runners/corosync.py"])
def test_no_file_in_gitfs_is_hidden(master, name):
    master.write({"etc/master": "fileserver_backend: [roots, gitfs]"})
    master.in_git = [name]
    assert master.refuse()["code"] == "setup-conflict"


def test_nothing_is_created_that_git_may_have(master):
    master.write({"etc/master": "fileserver_backend: [roots, gitfs]\next_pillar: [git: [main file:///a]]"})
    pillar, *tops = (yaml.safe_load("\n".join(edit["lines"])) for edit in list_edits(master.type()))
    assert not (master.root / "srv").exists()
    assert pillar["corosync"]["layout"] == "nominal"
    assert [top["base"]["pve*"][-1] for top in tops] == ["corosync-prod", "corosync.minion"]


def test_a_further_cluster_gets_a_pillar_of_its_own(master):
    own = {"srv/pillar/corosync.sls": b"corosync:\n  cluster_name: test\n", "srv/pillar/top.sls": b"base: {}"}
    master.write(own)
    (edit,) = list_edits(master.type())
    assert edit["lines"][-1] == "    - corosync-prod" and own.items() < master.read_files().items()
    assert b"cluster_name: prod" in master.read_files()["srv/pillar/corosync-prod.sls"]


def read_pillar(master):
    return yaml.safe_load(master.read("srv/pillar/corosync.sls"))["corosync"]


@pytest.mark.parametrize(("arguments", "links"), [({}, 2), ({"protect": True}, 2), ({"protect": False}, 1)])
def test_a_new_pillar_is_protected_unless_the_command_says_no(master, arguments, links):
    report = master.type(**arguments)
    pillar = read_pillar(master)
    assert len(pillar["layouts"]["nominal"]["links"]) == links and "state.apply" in " ".join(report["next"])
    protection = pillar.get("watch"), pillar.get(lossy_links.KEY)
    assert protection == (({"failover": "auto"}, True) if links == 2 else (None, None))


def test_setup_names_the_highstate_until_every_node_has_had_one(master):
    master.type()
    for facts in master.facts.values():
        facts["manages_firewall"] = True  # as a failover leaves them
    for minion in master.minions:
        assert "state.apply" in master.type()["next"][0]
        master.applied.add(minion)
    (step,) = master.type()["next"]
    assert "corosync.status" in step


@pytest.mark.parametrize("name", ["setup", "remove"])
def test_a_command_without_a_pattern_shows_an_example(master, name):
    assert f"corosync_master.{name} 'pve*'" in master.refuse(name, tgt=None)["remedy"]


def test_the_command_after_a_preview_keeps_the_refusal_of_the_protection(master):
    assert "protect=False" in " ".join(master.type(protect=False, test=True)["next"])
    assert "protect" not in " ".join(master.type(test=True)["next"])


def test_an_upgrade_neither_protects_an_existing_pillar_nor_asks_for_that(master):
    master.type(protect=False)
    before = master.read_files()
    report = master.type()
    assert master.read_files() == before and not list_edits(report)
    assert not [code for code in list_codes(report) if code.startswith("protect-")]


def test_an_existing_pillar_gets_the_lines_of_the_protection_printed(master):
    master.type(protect=False)
    before = master.read_files()
    (edit,) = list_edits(master.type(protect=True))
    assert [*yaml.safe_load("\n".join(edit["lines"]))] == ["layouts", "leave_lossy_links", "watch"]
    assert master.read_files() == before


@pytest.mark.parametrize("has_pillar", [False, True])
def test_a_network_whose_nodes_do_not_answer_each_other_gets_no_link(master, has_pillar):
    if has_pillar:
        master.type(protect=False)
    answer = master._answer

    def answer_pings(minion, function, arguments):
        if function != "corosync.ping":
            return answer(minion, function, arguments)
        networks = yaml.safe_load(arguments[0].removeprefix("networks="))
        return {address: False for network in networks for address in network.values()}

    master._answer = answer_pings
    codes = list_codes(master.type(protect=True))
    assert "protect-no-network" in codes and "protect-link" not in codes


def test_a_pillar_that_outlived_a_removal_is_checked_for_the_protection(master):
    master.type(protect=False)
    master.write({"srv/pillar/corosync.sls": master.read("srv/pillar/corosync.sls") + "# mine\n"})
    master.type("remove")
    (edit,) = list_edits(master.type(protect=True))
    assert lossy_links.KEY in yaml.safe_load("\n".join(edit["lines"]))
    assert [path.name for path in master.root.glob("srv/pillar/corosync*")] == ["corosync.sls"]


@pytest.mark.parametrize("setting", ["file_ignore_glob: ['*.zip']", "file_ignore_regex: ['zip$']"])
def test_a_master_that_hides_archives_serves_single_files(master, setting):
    master.write({"etc/master": setting})
    assert master.type()["result"] == "done"
    assert [path.name for path in (master.root / SERVED).glob("_utils/pve_corosync/*")] == ["texts.py"]


@pytest.mark.parametrize("failing_starts", [0, 1, 2])
def test_an_upgrade_replaces_the_release_or_restores_it(master, failing_starts):
    master.type()
    (master.package / "_utils/pve_corosync/texts.py").rename(master.package / "_utils/pve_corosync/new.py")
    master.failing_starts = failing_starts
    report = master.type()
    for folder in (f"{SERVED}/_utils", f"{MODULES}/utils"):
        (path,) = (master.root / folder).rglob("*.zip")
        with zipfile.ZipFile(path) as archive:
            assert archive.namelist() == ["texts.py" if failing_starts else "new.py"]
    assert [item["data"]["is_restored"] for item in report["findings"]] == [[], [True], [False]][
        failing_starts
    ]
    assert len([*master.root.glob("opt/*/copy-*")]) == 1


def test_a_setup_that_was_interrupted_before_the_restart_is_finished(master, monkeypatch):
    with monkeypatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(master, "restart_master", sys.exit)
        master.type()
    assert master.type()["result"] == "done" and files.read(master.read_options()["pidfile"])


def test_a_run_is_not_ended_by_a_restart(master):
    with cluster_store.locked(f"{master.read_options()['cachedir']}/pve-corosync/prod", {}, bool):
        assert master.refuse()["code"] == "run-under-way"


def test_a_target_without_nodes_or_with_other_machines_is_refused(master):
    assert master.refuse(tgt="web*")["code"] == "setup-target"
    master.other_machines = ["pve-salt"]
    assert master.refuse()["data"]["minions"] == ["pve-salt"]
    master.other_machines, master.offline = [], {*master.minions}
    assert master.refuse()["code"] == "setup-target"


@pytest.mark.parametrize(
    ("trouble", "target", "command"),
    [("offline", "pve*", None), ("unaccepted", "pve*", "salt-key -a pve2.site.example"), ("", "pve1*", None)],
)
def test_a_first_setup_without_a_member_is_refused_in_three_lines(master, trouble, target, command):
    if trouble:
        getattr(master, trouble).add(master.minions[1])
    error = master.refuse(tgt=target)
    assert (error["code"], error["data"]) == ("adopt-silent", {"node": "pve2"})
    assert (command or master.minions[1]) in error["text"] + error["remedy"]
    assert len([*filter(None, render.format_report(master.type(tgt=target), 200))]) == 3


def test_a_node_whose_corosync_is_stopped_is_in_the_pillar(master):
    master.facts[master.minions[0]] |= {"runtime": None, "quorum": None}
    assert master.type()["result"] == "done"
    assert [*master.read_pillar(master.minions[0])["corosync"]["nodes"]] == ["pve1", "pve2"]


@pytest.mark.parametrize(
    "changes",
    [{}, {"node": "pve9"}, {"node": "pve9", "local": None}, {"local": None}],
    ids=["a clone", "a renamed clone", "a fresh machine", "a fresh namesake"],
)
def test_a_machine_that_is_no_member_gets_nothing(master, changes):
    own_files = master.read_files()
    master.facts["pve0"] = master.facts[master.minions[0]] | {"runtime": None, "quorum": None} | changes
    for result in ("done", "already"):
        report = master.type(protect=False)
        assert (report["result"], list_codes(report)) == (result, ["setup-no-member"])
        assert "'pve* and not L@pve0' state.apply" in report["next"][0]
    assert master.read_pillar("pve0") == master.read_top("pve0") == {} and "pve0" not in master.synced
    assert master.type("remove")["result"] == "done" and master.read_files() == own_files


@pytest.mark.parametrize("copies", [1, 2], ids=["a clone", "a twin cluster"])
def test_in_an_outage_no_namesake_with_quorum_takes_the_place_of_a_member(master, copies):
    members = [*master.minions]
    for minion in members[:copies]:
        master.facts[f"{minion}.copy"] = master.facts[minion] | {"minion": f"{minion}.copy"}
    for minion in members:
        master.facts[minion]["quorum"] = master.facts[minion]["quorum"] | {"quorate": False}
    report = master.type()
    assert set(list_codes(report)) == {"adopt-twice"}
    assert master.type(tgt="pve* and not *.copy")["result"] == "done"


def test_a_status_that_fails_does_not_fail_the_setup(master, monkeypatch):
    def fail(*_call):
        raise files.Failed("salt-run: timed out")

    master.type()
    monkeypatch.setattr(master, "run", fail)
    report = master.type()
    assert (report["retcode"], list_codes(report)) == (0, ["setup-unchecked"])


def test_on_a_machine_without_a_master_nothing_is_asked(master):
    master.is_running = False
    assert master.refuse()["code"] == master.refuse("remove")["code"] == "setup-failed"
    assert master.calls == []


def test_an_upgrade_skips_a_node_that_is_offline(master):
    master.type()
    master.offline = {master.minions[1]}
    (master.package / "orch/reboot.sls").write_text("# second release\n")
    report = master.type()
    assert (report["result"], list_codes(report)) == ("done", ["setup-skipped"])


def test_a_refusal_that_needs_the_facts_lists_what_has_been_changed(master):
    for facts in master.facts.values():
        for copy in ("local", "cluster_file"):
            facts[copy]["text"] += "totem {\n"
    report = master.type()
    screen = "\n".join(render.format_report(report, 500))
    assert report["result"] == "failed" and not (master.root / "srv").exists()
    assert len(report["done"]) == 4 and all(row["text"] in screen for row in report["done"])


def test_a_long_step_is_named_while_it_lasts(master, monkeypatch, capsys):
    restart = master.restart_master
    monkeypatch.setattr(master_change, "QUIET_S", 0)
    monkeypatch.setattr(master, "restart_master", lambda: (subprocesses.run(["sleep", "0.7"]), restart()))
    (step,) = [row["text"] for row in master.type()["done"] if "salt-master" in row["text"]]
    assert capsys.readouterr().err.count(step) >= 3


def test_a_first_cluster_that_is_offline_keeps_its_pillar_beside_a_second_one(master):
    master.type()
    master.offline = {*master.minions}
    master.facts |= observe_cluster("test", [4, 5])
    master.type()
    clusters = [master.read_pillar(minion)["corosync"]["cluster_name"] for minion in master.minions]
    assert clusters == ["prod", "prod", "test", "test"]


def test_nodes_get_no_states_while_they_get_the_pillar_of_another_cluster(master):
    master.type(tgt="pve[12]*")
    master.write({"srv/pillar/top.sls": "base: {'pve*': [corosync]}"})
    master.facts |= observe_cluster("test", [4, 5])
    assert len(list_edits(master.type(tgt="pve[45]*"))) == 1 and master.read_top(master.minions[2]) == {}


def test_a_pillar_with_a_mistyped_key_for_its_nodes_is_not_replaced(master):
    master.type()
    pillar = master.read("srv/pillar/corosync.sls")
    master.write({"srv/pillar/corosync.sls": pillar.replace("\n  nodes:", "\n  node:")})
    before = master.read_files()
    assert list_edits(master.type()) == [] and master.read_files() == before


def test_a_second_cluster_of_the_same_name_is_refused(master):
    master.type()
    master.facts |= observe_cluster("prod", [4, 5])
    assert master.refuse(tgt="pve[45]*")["data"] == master.refuse()["data"]
    assert master.refuse()["data"] == {"cluster": "prod", "minions": master.minions[2:]}


@pytest.mark.parametrize("arguments", [{"tgt": 1.5}, {"test": "Ture"}, {"protect": "maybe"}])
def test_a_wrong_argument_is_refused(master, arguments):
    assert master.refuse(**arguments)["code"] == "argument-bad"
