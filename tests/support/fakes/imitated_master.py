"""A Salt master in a temporary folder, for setup and the removal. No daemon runs.

Salt's own code always loads the configuration. :class:`LoadedMaster` also lets it answer for the nodes.
"""

import contextlib
import fnmatch
import json
import re
import tempfile
from pathlib import Path
from unittest import mock

import salt.config
import salt.loader
import salt.pillar
import salt.utils.args
import yaml
from pve_corosync import render
from pve_corosync.adapters import salt_config
from pve_corosync.node import files
from pve_corosync.setup import deployment, entry, nodes
from pve_corosync.setup.plan import STATES
from salt.utils.immutabletypes import freeze

from tests.support.builders.adoption import answers
from tests.support.package_layout import REPO
from tests.support.simulator import simulation

REACTORS = yaml.safe_load((REPO / "docs/pve-corosync.conf").read_text())["reactor"]
MINION_STATE = "states/corosync/minion.sls"
SERVED = "opt/pve-corosync/current/states"
MODULES = "var/cache/salt/master/extmods"
DROP_IN = f"etc/{salt_config.DROP_IN}"
#: the files of the release that is deployed; the real ones would take seconds.
PACKAGE = (
    *("_runners/corosync.py", "_modules/corosync.py", "_utils/pve_corosync/texts.py", "orch/reboot.sls"),
    *("corosync/init.sls", "corosync/watch.sls", "corosync/minion.sls"),
)
#: the settings that a minion gets from its master, or by which the master serves it.
MASTER_KEYS = ("file_roots", "pillar_roots", "ext_pillar", "nodegroups", "state_top", "top_file_merging")
CODE = files.code(__file__)
OFFLINE = "Minion did not return. [Not connected]"


@contextlib.contextmanager
def open_master(kind):
    """Yield a master of a class, with the cluster ``prod``. Salt's defaults lead into its folder."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        root, package = Path(folder, "root"), Path(folder, "sls")
        defaults = salt.config.DEFAULT_MASTER_OPTS.copy() | {
            "root_dir": str(root),
            "file_roots": {"base": [str(root / "srv/salt"), str(root / "srv/spm/salt")]},
            "pillar_roots": {"base": [str(root / "srv/pillar")]},
        }
        for name in PACKAGE:
            (package / name).parent.mkdir(parents=True, exist_ok=True)
            (package / name).write_text("# pve_corosync, first release\n")
        own_file = str(package / "_utils/pve_corosync/setup/deployment.py")
        stack.enter_context(mock.patch.object(salt.config, "DEFAULT_MASTER_OPTS", freeze(defaults)))
        stack.enter_context(mock.patch.object(deployment, "__file__", own_file))
        master = kind(root, package)
        stack.enter_context(mock.patch.object(entry, "SaltCli", lambda _folder: master))
        assert master.read_options()["extension_modules"] == str(root / MODULES)
        yield master


def list_edits(report):
    """Return the data of the findings that ask for an edit."""
    return [item["data"] for item in report["findings"] if item["code"] == "setup-edit"]


def list_codes(report):
    return [item["code"] for item in report["findings"]]


def observe_cluster(name, numbers, links=None, dead=()):
    """Return ``{minion: facts}`` of a cluster whose nodes have these numbers."""
    sim = simulation.Sim(links or {0: "vrack"}, {f"pve{number}": number for number in numbers})
    sim.dead = set(dead)
    return answers(_rename(sim.observed(), name))


def _rename(value, cluster):
    if isinstance(value, dict):
        return {key: _rename(item, cluster) for key, item in value.items()}
    if isinstance(value, list):
        return [_rename(item, cluster) for item in value]
    return value.replace("prod", cluster) if isinstance(value, str) else value


class ImitatedMaster:
    """A master's folders, and in place of ``SaltCli`` the answers of its minions, from plain YAML."""

    def __init__(self, root, package):
        self.root = root
        self.package = package
        self.folder = str(root / "etc")
        self.facts = observe_cluster("prod", [1, 2])
        self.offline = set()
        self.applied = set()  # the minions that have had a highstate
        self.other_firewalls = set()  # the minions whose Corosync ports are closed without our rules
        self.unaccepted = set()
        self.other_machines = []
        self.settings = {}  #: of the nodes' minions
        self.calls = []  #: ``(minions, function, its first arguments)``
        self.in_git = []
        self.other_clusters = []
        self.failing_starts = 0
        self.restarts = 0
        self.is_running = True
        self.running = None  #: the options with which the master has started
        self.synced = set()
        self.refreshed = {}  #: ``{minion: its pillar at the last refresh}``
        self.write({"etc/master": ""})

    @property
    def minions(self):
        return sorted(self.facts)

    def write(self, texts):
        for name, text in texts.items():
            data = text if isinstance(text, bytes) else text.encode()
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_bytes(data.replace(b"HERE", bytes(self.root)))

    def read(self, name):
        return (self.root / name).read_text()

    def merge(self, name, lines):
        """Merge lines into a YAML file, after its own entries and with no key twice."""

        def join(old, new):
            if isinstance(old, dict):
                return old | {key: join(old.get(key), value) for key, value in new.items()}
            return old + new if isinstance(old, list) else new

        merged = join(salt_config.parse_yaml(self.root / name), yaml.safe_load("\n".join(lines)))
        self.write({name: yaml.safe_dump(merged, sort_keys=False)})

    def read_files(self):
        paths = [path for path in self.root.rglob("*") if path.is_file() and not path.name.endswith("pid")]
        return {str(path.relative_to(self.root)): path.read_bytes() for path in paths}

    def read_options(self):
        return salt_config.load_options(self.folder)

    def add_own_entries(self, options, environments=("base",)):
        """Return the administrator's options as they must be after setup."""
        roots = {name: [*options["file_roots"][name], str(self.root / SERVED)] for name in environments}
        return options | {
            "file_roots": options["file_roots"] | roots,
            "reactor": [*(options["reactor"] or ()), *REACTORS],
        }

    def list_warnings(self):
        """Return the codes that status reports of the configuration."""
        return [item["code"] for item in salt_config.check_drop_in(self.read_options())]

    def type(self, name="setup", **arguments):
        report = entry.run_command(name, self.folder, {"tgt": "pve*"} | arguments)
        print(*render.format_report(report), sep="\n")
        assert report["retcode"] == int(report["result"] in ("refused", "failed"))
        return report

    def refuse(self, name="setup", **arguments):
        """Insist that a command and its preview are refused before any change, and return the error."""
        before, restarts = self.read_files(), self.restarts
        preview, report = self.type(name, **{"test": True} | arguments), self.type(name, **arguments)
        assert (report["result"], self.read_files(), self.restarts) == ("refused", before, restarts)
        assert preview["findings"] == report["findings"]
        return report["findings"][-1]

    # ---- in place of SaltCli

    def is_master_running(self):
        return self.is_running

    def list_keys(self):
        return {minion: minion not in self.unaccepted for minion in self.facts}

    def restart_master(self):
        self.restarts += 1
        self.failing_starts -= 1
        if self.failing_starts >= 0:
            raise files.Failed("Job for salt-master.service failed")
        self.running = self.read_options()
        self.write({self.running["pidfile"]: "1"})

    def run(self, function, *_arguments):
        if function == "corosync.about":
            return {"nodes": {name: {"cluster": name} for name in self.other_clusters}}
        if function == "corosync.status":
            return {"verdict": {"kind": "healthy", "ok": True}}
        return self.in_git

    def ask(self, target, *_call):
        self.running = self.running or self.read_options()
        accepted = {*self.facts, *self.other_machines} - self.unaccepted
        matched = [minion for minion in accepted if self._is_matched(minion, target)]
        return {minion: OFFLINE if minion in self.offline else minion in self.facts for minion in matched}

    def call(self, minions, function, *arguments):
        self.calls.append((sorted(minions), function, *arguments[:2]))
        return {minion: self._answer(minion, function, arguments) for minion in minions}

    def poll(self, minions, function, is_wanted):
        return {minion: row for minion, row in self.call(minions, function).items() if is_wanted(row)}

    # ---- a node

    def _answer(self, minion, function, arguments):
        if function == "slsutil.renderer":
            return self._render(minion, arguments)
        if function == "state.show_top":
            return self.read_top(minion)
        if function in ("saltutil.refresh_pillar", "saltutil.sync_all"):
            self.refreshed[minion] = self.read_pillar(minion).get("corosync")
        if function == "saltutil.sync_all":
            self._sync(minion)
        if function == "file.file_exists":
            return minion in self.applied and f"\n{arguments[0]}:" in (REPO / MINION_STATE).read_text()
        if function == "pve_firewall.state":
            return {"has_other_firewall": minion in self.other_firewalls}
        if function == "corosync.fleet_facts":
            facts = self.facts[minion] | {"code": CODE}
            answer = {"facts": facts, "pillar": self.refreshed.get(minion)}
            return answer if minion in self.synced else "'corosync.fleet_facts' is not available."
        return function in ("test.ping", "saltutil.refresh_pillar") or {}

    def _is_matched(self, minion, target):
        """Evaluate a compound target of globs, lists and node groups."""

        def translate(word):
            if word in ("and", "or", "not", "(", ")"):
                return word
            patterns = word[2:].split(",") if word.startswith("L@") else [word]
            patterns = [self.running["nodegroups"][word[2:]]] if word.startswith("N@") else patterns
            return str(any(fnmatch.fnmatch(minion, pattern) for pattern in patterns))

        return eval(" ".join(map(translate, target.split())))

    def _sync(self, minion):
        self.synced.add(minion)

    def _grep_names(self, minion):
        text = (self.facts[minion].get("local") or {}).get("text") or ""
        return "\n".join(re.findall(r"(?m)^ *(?:(?:cluster_)?name|config_version):.*", text))

    def _show_quorum(self, minion):
        """Return the head of ``corosync-quorumtool -s``, which prints only an error without a daemon."""
        if not (quorum := self.facts[minion]["quorum"]):
            return ""
        return (
            f"Ring ID:          {quorum['ring_id']}\nQuorate:          {'Yes' if quorum['quorate'] else 'No'}"
        )

    def _render(self, minion, _arguments):
        return {
            "host": self.facts[minion]["node"],
            "names": self._grep_names(minion),
            "quorum": self._show_quorum(minion),
            "saltenv": None,
            "pillarenv": None,
            "pillar": self.read_pillar(minion).get("corosync"),
            "is_broken": False,
        }

    def read_pillar(self, minion):
        pillar = {}
        for name in self._match_top(minion, "pillar"):
            pillar |= yaml.safe_load(self.read(f"srv/pillar/{name}.sls"))
        return json.loads(json.dumps(pillar))

    def read_top(self, minion):
        return {"base": names} if (names := self._match_top(minion, "salt")) else {}

    def _match_top(self, minion, tree):
        roots = self.running["file_roots" if tree == "salt" else "pillar_roots"]["base"]
        tops = [top for root in roots if (top := salt_config.parse_yaml(Path(root, "top.sls")))]
        entries = tops[0]["base"] if tops else {}
        return [
            name for pattern, names in entries.items() if self._is_matched(minion, pattern) for name in names
        ]


class LoadedMaster(ImitatedMaster):
    """Salt compiles each node's pillar and top files, renders setup's question, and syncs the modules."""

    def __init__(self, root, package):
        super().__init__(root, package)
        self.known = {}

    def is_served(self, minion):
        """Return whether a node's highstate keeps the code, and has the states and its cluster's pillar."""
        self._sync(minion)
        top = self.read_top(minion)
        found = {
            name for env, names in top.items() for name in names if name in self._list_states(minion, env)
        }
        pillar = self.read_pillar(minion).get("corosync") or {}
        own = self.facts[minion]["runtime"]
        is_own = (
            pillar.get("cluster_name") == own["cluster_name"]
            and pillar["nodes"].keys() == own["nodes"].keys()
        )
        return minion in self.synced and found >= {*STATES} and is_own

    def read_pillar(self, minion):
        return self._call_salt(minion, "pillar")

    def read_top(self, minion):
        return self._call_salt(minion, *nodes.TOP_QUESTION)

    def _list_states(self, minion, environment):
        return self._call_salt(minion, "cp.list_states", environment)

    def _render(self, minion, arguments):
        return self._call_salt(minion, "slsutil.renderer", *arguments)

    def _sync(self, minion):
        self._call_salt(minion, "saltutil.sync_modules", "refresh=False")
        has_code = (self.package.with_name(minion) / "extmods/modules/corosync.py").exists()
        self.synced = self.synced | {minion} if has_code else self.synced - {minion}

    def _call_salt(self, minion, *call):
        """Return Salt's answer, which holds until a file changes or the master restarts."""
        key = repr([minion, call, self.restarts, self.settings, self.read_files()])
        if key not in self.known:
            self.known[key] = json.loads(json.dumps(self._run_minion(minion, *call)))
        return self.known[key]

    def _run_minion(self, minion, function, *words):
        cache = self.package.with_name(minion)
        (cache / "proc").mkdir(parents=True, exist_ok=True)
        master = self.running
        grains = {"id": minion, "nodename": self.facts[minion]["node"], "kernel": "Linux"}
        grains |= {"os": "Debian", "os_family": "Debian"}
        opts = salt.config.DEFAULT_MINION_OPTS.copy()
        opts |= json.loads(json.dumps({key: master[key] for key in master if key.startswith(MASTER_KEYS)}))
        opts |= dict.fromkeys(("cachedir", "sock_dir", "pki_dir"), str(cache))
        opts |= {"extension_modules": str(cache / "extmods"), "fileserver_list_cache_time": 0}
        opts |= {"id": minion, "grains": grains, "pillar": {}, "file_client": "local", "__role": "minion"}
        opts |= self.settings
        with mock.patch.object(salt.loader, "grains", lambda *_args, **_kwargs: grains):
            if function == "pillar":
                environments = {"saltenv": opts["saltenv"], "pillarenv": opts["pillarenv"]}
                return salt.pillar.get_pillar(opts, grains, minion, **environments).compile_pillar()
            functions = salt.loader.minion_mods(opts, utils=salt.loader.utils(opts), context={})
            outputs = {"grep": self._grep_names(minion), "timeout": self._show_quorum(minion)}
            functions["cmd.run_stdout"] = lambda argv, **_kwargs: outputs[argv[0]]
            arguments, keywords = salt.utils.args.parse_input(words, condition=False)
            return functions[function](*arguments, **keywords)
