"""The real runners and their adapters on a simulated cluster. Only Salt's bus and its pillar are replaced."""

import copy
import functools
import importlib.util
import itertools

from pve_corosync.adapters import base, master, salt_master
from pve_corosync.masterless import rollback_timer
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.digest import compute_digest
from pve_corosync.plan.request import build_request

from tests.support.package_layout import REPO
from tests.support.simulated_minion import Minion

YAML_ERROR = "Rendering SLS 'corosync' failed: mapping values are not allowed here, line 12"


class SimulatedMaster:
    """A master of a ``network_designs.Site``; edit ``site.pillar`` as an operator edits the file."""

    def __init__(self, site, folder, monkeypatch):
        self.site = site
        self.opts = {"cachedir": str(folder), "pve_corosync": {}}
        #: what compiles of the pillar while it has a YAML error; None while it has none.
        self.broken_pillar = None
        #: ``{node: its copy of the pillar}``
        self.node_pillars = {name: copy.deepcopy(site.pillar) for name in site.nodes}
        #: ``{node: the pillar that Salt gives it}``, if that is not the one that the master compiles.
        self.other_pillars = {}
        self.context = {}
        self._jids = itertools.count(20261218000000000001)
        self._master = None
        monkeypatch.setattr(rollback_timer, "RETRY_PAUSE_S", 0)
        monkeypatch.setattr(salt_master, "of", lambda _globals: self._master)
        monkeypatch.setattr(base.BaseBackend, "elapsed", lambda _backend: site.backend.elapsed())
        monkeypatch.setattr(base.BaseBackend, "sleep", lambda _backend, seconds: site.backend.sleep(seconds))

    @property
    def nodes(self):
        """``{minion id: node}``"""
        return {row.get("minion", name): name for name, row in self.site.pillar["nodes"].items()}

    def break_pillar(self, compiled=None):
        """Put a YAML error into the pillar; ``compiled`` is what is left of the key ``corosync``."""
        self.broken_pillar = {"_errors": [YAML_ERROR]} | ({"corosync": compiled} if compiled else {})

    def run(self, function, *args, **kwargs):
        """Call a function of the runner ``corosync``, and return its report."""
        self._master = self._build_master()
        self.context.clear()
        self.site.backend.own = None
        self.site.backend.request = build_request(load_config(self.site.pillar))
        return self._find_function(function)(*args, **kwargs)

    def let_confirmation_expire(self):
        """Do on each node what its rollback timer does; return the reports."""
        backend = self.site.backend
        reports = []
        for name, record in dict(backend.ready).items():
            backend.ready[name] = None
            minion = Minion(backend, name, self.node_pillars[name], is_local=True)
            functions = {"corosync.apply": functools.partial(minion.call, "corosync.apply")}
            reports.append(rollback_timer._roll_back(functions, record | {"txn": "expired"}, RuntimeError))
        return reports

    def _find_function(self, name):
        for path in sorted(REPO.glob("_runners/corosync*.py")):
            if f"\ndef {name}(" in path.read_text():
                spec = importlib.util.spec_from_file_location(path.stem, path)
                runner = importlib.util.module_from_spec(spec)
                runner.__dict__.update(__context__=self.context, __opts__=self.opts)
                spec.loader.exec_module(runner)
                return getattr(runner, name)
        raise LookupError(f"there is no runner corosync.{name}")

    def _build_master(self):
        built = master.Master(
            self.opts,
            client=None,
            bus=None,
            accepted=lambda target, kind: set(self.nodes),
            pillar=lambda minion: copy.deepcopy(self.broken_pillar or {"corosync": self.site.pillar}),
            fire=lambda data, tag: None,
            jid=str(next(self._jids)),
        )
        built.publish = self._publish
        return built

    def _publish(self, minions, function, kwarg, wait, on_response=None, **_options):
        names = {self.nodes[minion]: minion for minion in minions}
        if function in ("corosync.facts", "corosync.fleet_facts", "saltutil.refresh_pillar"):
            answered = self.site.backend.gather()[0].answered
            self.site.backend.calls.append((function, list(names), kwarg))
            events = {
                name: {"return": self._answer(function, answered[name]), "retcode": 0, "success": True}
                for name in names
                if name in answered
            }
        else:
            events = self.site.backend.call_nodes(list(names), function, kwarg, wait)
        for name, event in events.items() if on_response else ():
            on_response(names[name], event)
        return {names[name]: event for name, event in events.items()}

    def _answer(self, function, node):
        if function == "saltutil.refresh_pillar":
            assert not self.broken_pillar, "the node would lose its pillar"
            self.node_pillars[node.name] = copy.deepcopy(self.other_pillars.get(node.name, self.site.pillar))
            return True
        pillar = self.node_pillars[node.name]
        if function == "corosync.fleet_facts":
            return {"node": node.name, "cluster": node.cluster_name, "pillar": pillar, "since": 1.0}
        minion = self.site.pillar["nodes"][node.name].get("minion", node.name)
        return node.facts | {"minion": minion, "pillar": compute_digest(pillar)}
