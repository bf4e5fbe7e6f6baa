"""Setup and removal on temporary folders, with Salt's own loader of configurations and imitated commands."""

import sys

import pytest
import salt.config
import yaml
from pve_corosync import render
from pve_corosync.adapters import cluster_store, salt_config
from pve_corosync.node import files
from pve_corosync.pillar import lossy_links
from pve_corosync.setup import deployment, entry
from salt.utils.immutabletypes import freeze

from tests.support import simulation
from tests.support.adoption import answers
from tests.support.package_layout import REPO

pytestmark = [pytest.mark.slow, pytest.mark.releases]

MANUAL = (REPO / "docs/pve-corosync.conf").read_text()
REACTORS = yaml.safe_load(MANUAL)["reactor"]
ROOTS = "file_roots:\n  base: [HERE/own]\n  dev: [HERE/dev]\n"
REACTOR = "reactor:\n  - 'site/*': [salt://site.sls]\n"
SERVED = "opt/pve-corosync/current/states"
MODULES = "var/cache/salt/master/extmods"


class ImitatedMaster:
    """A master's folders, and in place of ``SaltCli`` the answers of two nodes."""

    def __init__(self, root):
        self.root = root
        self.folder = str(root / "etc")
        self.facts = answers(simulation.Sim({0: "vrack"}, ["pve1", "pve2"]).observed())
        self.matched = dict.fromkeys(self.facts, True)
        self.calls = []
        self.in_git = []
        self.other_clusters = []
        self.failing_starts = 0
        self.is_synced = False
        self.write({"etc/master": ""})

    def write(self, texts):
        for name, text in texts.items():
            data = text if isinstance(text, bytes) else text.encode()
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_bytes(data.replace(b"HERE", bytes(self.root)))

    def read_files(self):
        paths = [path for path in self.root.rglob("*") if path.is_file() and path.suffix != ".pid"]
        return {str(path.relative_to(self.root)): path.read_bytes() for path in paths}

    def read_options(self):
        return salt_config.load_options(self.folder)

    def type(self, name="setup", **arguments):
        report = entry.run_command(name, self.folder, {"tgt": "pve*"} | arguments)
        print(*render.format_report(report), sep="\n")
        assert report["retcode"] == int(report["result"] in ("refused", "failed"))
        return report

    def refuse(self, name="setup", **arguments):
        """Insist that a command is refused before any change, and return its error."""
        before = self.read_files()
        report = self.type(name, **arguments)
        assert report["result"] == "refused" and self.read_files() == before
        return report["findings"][-1]

    def restart_master(self):
        self.failing_starts -= 1
        if self.failing_starts >= 0:
            raise files.Failed("Job for salt-master.service failed")
        self.write({self.read_options()["pidfile"]: "1"})

    def run(self, function, *_arguments):
        if function == "corosync.about":
            return {"nodes": {name: {"cluster": name} for name in self.other_clusters}}
        return self.in_git

    def ask(self, *_call):
        return self.matched

    def call(self, minions, function, *arguments):
        self.calls.append((function, *arguments[:2]))
        self.is_synced |= function == "saltutil.sync_all"
        return {minion: self._answer(minion, function) for minion in minions}

    def poll(self, minions, function, is_wanted):
        return {minion: row for minion, row in self.call(minions, function).items() if is_wanted(row)}

    def _answer(self, minion, function):
        pillar = {}
        for name in self._read_top("pillar"):
            pillar |= yaml.safe_load((self.root / f"srv/pillar/{name}.sls").read_text())
        if function == "corosync.fleet_facts":
            facts = self.facts[minion] | {"code": files.code(__file__)}
            return {"facts": facts, "pillar": pillar.get("corosync")} if self.is_synced else "not available"
        known = {"pillar.ls": [*pillar], "state.show_top": {"base": self._read_top("salt")}}
        return True if function in ("test.ping", "saltutil.refresh_pillar") else known.get(function, {})

    def _read_top(self, tree):
        path = self.root / "srv" / tree / "top.sls"
        return yaml.safe_load(path.read_text())["base"].get("pve*", []) if path.exists() else []


@pytest.fixture
def master(tmp_path, monkeypatch):
    """Salt's defaults lead into the temporary folder. The deployment has only some of its files."""
    defaults = salt.config.DEFAULT_MASTER_OPTS.copy() | {
        "root_dir": str(tmp_path),
        "file_roots": {"base": [str(tmp_path / "srv/salt"), str(tmp_path / "srv/spm/salt")]},
        "pillar_roots": {"base": [str(tmp_path / "srv/pillar")]},
    }
    monkeypatch.setattr(salt.config, "DEFAULT_MASTER_OPTS", freeze(defaults))
    package = tmp_path.with_name(f"{tmp_path.name}-package")
    for name in ("_runners/corosync.py", "_utils/pve_corosync/texts.py", "orch/reboot.sls"):
        (package / "sls" / name).parent.mkdir(parents=True)
        (package / "sls" / name).write_text("# first release\n")
    monkeypatch.setattr(deployment, "__file__", str(package / "sls/_utils/pve_corosync/setup/deployment.py"))
    imitated = ImitatedMaster(tmp_path)
    imitated.package = package / "sls"
    monkeypatch.setattr(entry, "SaltCli", lambda _folder: imitated)
    assert imitated.read_options()["extension_modules"] == str(tmp_path / MODULES)
    return imitated


def list_edits(report):
    return [item["data"] for item in report["findings"] if item["code"] == "setup-edit"]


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
    "an editor's backup": {"etc/master": ROOTS, "etc/master.d/roots.conf~": "file_roots: {base: [HERE/a]}"},
}


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_the_configuration_gains_only_our_entries_and_loses_them_again(master, name):
    master.write(CONFIGURATIONS[name] | {f"{MODULES}/runners/own.py": "import pve_corosync\n"})
    own_files, own = master.read_files(), master.read_options()
    preview = master.type(test=True)
    assert master.read_files() == own_files
    assert master.type()["done"] == preview["done"]
    assert master.read_options() == own | {
        "file_roots": own["file_roots"] | {"base": [*own["file_roots"]["base"], str(master.root / SERVED)]},
        "reactor": [*(own["reactor"] or ()), *REACTORS],
    }
    installed = master.read_files()
    assert salt_config.check_drop_in(master.read_options()) == []
    assert master.type()["result"] == "already"
    preview = master.type("remove", test=True)
    assert master.read_files() == installed
    assert master.type("remove")["done"] == preview["done"]
    assert master.read_files() == own_files
    assert master.type("remove")["result"] == "already"


@pytest.mark.parametrize(
    ("reason", "texts"),
    [
        ("include", {"etc/master": "include: more", "etc/more": ROOTS}),
        ("reactor", {"etc/master": "reactor: HERE/map", "map": "- 'site/*': [salt://site.sls]"}),
        ("backend", {"etc/master": "fileserver_backend: [gitfs]"}),
        ("base", {"etc/master": "file_roots: {__env__: [HERE/own]}"}),
        ("base", {"etc/master": "file_roots: {base: HERE/own}"}),
        ("unread", {"etc/master": "default_include: other.d/*.conf"}),
        ("later", {"etc/master.d/zzz.conf": ROOTS}),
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
    master.write({"etc/master": "include: more", "etc/more": REACTOR})
    master.write({"etc/more": "\n".join(master.refuse()["data"]["lines"])})
    assert master.type()["result"] == "done"
    assert master.read_options()["reactor"] == REACTORS
    assert master.type()["result"] == "already"


@pytest.mark.parametrize("edit", [ROOTS, REACTOR])
def test_a_hidden_edit_is_reported_until_setup_runs_again(master, edit):
    master.type()
    master.write({"etc/master": edit})
    assert [item["code"] for item in salt_config.check_drop_in(master.read_options())] == ["setup-outdated"]
    master.type()
    options = master.read_options()
    assert salt_config.check_drop_in(options) == []
    assert "dev" in options["file_roots"] or "site/*" in options["reactor"][0]


def test_a_hidden_reactor_file_that_cannot_be_read_does_not_break_status(master):
    master.type()
    master.write({"etc/master": "reactor: HERE/missing"})
    assert [item["code"] for item in salt_config.check_drop_in(master.read_options())] == ["setup-outdated"]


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


def test_an_extended_reactor_is_not_added_again(master):
    extended = {tag: [*names, "salt://own.sls"] for tag, names in REACTORS[0].items()}
    master.write({"etc/master": yaml.safe_dump({"reactor": [extended]})})
    master.type()
    assert master.read_options()["reactor"] == [extended, *REACTORS[1:]]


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
    assert [top["base"]["pve*"][-1] for top in tops] == ["corosync", "corosync.minion"]


def test_a_further_cluster_gets_a_pillar_of_its_own(master):
    own = {"srv/pillar/corosync.sls": b"corosync:\n  cluster_name: test\n", "srv/pillar/top.sls": b"base: {}"}
    master.write(own)
    (edit,) = list_edits(master.type())
    assert edit["lines"][-1] == "    - corosync-prod" and own.items() < master.read_files().items()
    assert b"cluster_name: prod" in master.read_files()["srv/pillar/corosync-prod.sls"]


def test_an_existing_pillar_gets_the_lines_of_the_protection_printed(master):
    master.type()
    before = master.read_files()
    (edit,) = list_edits(master.type(protect=True))
    assert [*yaml.safe_load("\n".join(edit["lines"]))] == ["layouts", "leave_lossy_links", "watch"]
    assert master.read_files() == before


@pytest.mark.parametrize("failing_starts", [0, 1, 2])
def test_an_upgrade_replaces_the_release_or_restores_it(master, failing_starts):
    master.type()
    (master.package / "_utils/pve_corosync/texts.py").rename(master.package / "_utils/pve_corosync/new.py")
    master.failing_starts = failing_starts
    report = master.type()
    for folder in (f"{SERVED}/_utils", f"{MODULES}/utils"):
        names = [path.name for path in (master.root / folder).rglob("*.py")]
        assert names == ["texts.py" if failing_starts else "new.py"]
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


@pytest.mark.parametrize(
    "matched", [{}, {"pve1": "Minion did not return"}, {"pve1": True, "pve-salt": False}]
)
def test_a_target_without_nodes_or_with_other_machines_is_refused(master, matched):
    master.matched = matched
    assert master.refuse()["code"] == "setup-target"


@pytest.mark.parametrize("arguments", [{"tgt": None}, {"test": "Ture"}, {"protect": "maybe"}])
def test_a_wrong_argument_is_refused(master, arguments):
    assert master.refuse(**arguments)["code"] == "argument-bad"


def test_the_removal_lifts_the_timers_once_the_watch_cannot_set_them_again(master):
    master.facts = answers(simulation.Sim({0: "vrack", 1: "public"}, ["pve1", "pve2"]).observed())
    master.type(protect=True)
    for facts in master.facts.values():
        facts["runtime"]["interfaces"] = {"0": lossy_links.TIMERS}
        facts["manages_firewall"] = True
    report = master.type("remove")
    unwatch, lift = (call[1:] for call in master.calls if call[0] == "state.apply")
    assert "corosync.watch" in unwatch[0]
    assert lift == ("corosync.links", 'pillar={"corosync": {"leave_lossy_links": false}}')
    assert [(item["code"], item["data"]["link"]) for item in report["findings"]] == [("setup-link-stays", 1)]


def test_the_removal_is_refused_while_the_timers_keep_a_link_out(master):
    sim = simulation.Sim({0: "vrack", 1: "public"}, ["pve1", "pve2"])
    master.facts = answers(sim.observed())
    master.type(protect=True)
    sim.dead = {"vrack"}
    master.facts = answers(sim.observed())
    for facts in master.facts.values():
        facts["runtime"]["interfaces"] = {"0": lossy_links.TIMERS}
    assert master.refuse("remove")["data"] == {"cluster": "prod", "link": 0}
    assert "state.apply" not in [call[0] for call in master.calls]


def test_the_removal_needs_every_node_and_every_cluster(master):
    master.type()
    master.other_clusters = ["test"]
    assert master.refuse("remove")["data"] == {"clusters": ["test"]}
    master.matched.popitem()
    assert master.refuse("remove")["data"] == {"cluster": "prod", "nodes": ["pve2"]}


@pytest.mark.parametrize(("edited", "kept"), [("corosync", {"corosync"}), ("top", {"corosync", "top"})])
def test_the_removal_keeps_an_edited_file_and_what_it_names(master, edited, kept):
    master.type()
    with (master.root / f"srv/pillar/{edited}.sls").open("a") as file:
        file.write("# mine\n")
    assert master.type("remove")["result"] == "done"
    assert {path.stem for path in master.root.rglob("*.sls")} == kept
