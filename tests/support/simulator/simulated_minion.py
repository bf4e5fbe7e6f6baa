"""The product's execution modules and states on a simulated node. It needs Salt.

A function is the product's own and runs on ``simulated_machine.py``, unless ``SimulatedCluster`` has a method
for it: those stand for Corosync and the programs of Proxmox VE.
"""

import collections
import contextlib
import functools
import importlib.util
import json
import pathlib
import types
from collections.abc import Mapping

from pve_corosync.adapters import salt_module
from pve_corosync.node import peers, subprocesses
from pve_corosync.setup.install import STATES
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.simulator.simulated_highstate import compile_states, run_states
from tests.support.simulator.simulated_machine import Clock, on_node, replaced

REPO = pathlib.Path(__file__).resolve().parents[3]
#: the simulator's methods for these only stand in for the modules where Salt is missing.
NEVER_SIMULATED = {"corosync.follow_phase", "corosync.ping", "pve_node.names", "pve_node.data_network"}
#: what ssh says while the other node has no ``/etc/pve``, which holds root's ``authorized_keys``.
DENIED = subprocesses.Result(255, "", "root@pve: Permission denied (publickey).", 0.0)


@functools.cache
def load_folder(folder):
    """Return private copies of the modules in a folder of Salt, and ``{"module.function": function}``."""
    modules = []
    functions = {}
    for path in sorted((REPO / folder).glob("[a-z]*.py")):
        spec = importlib.util.spec_from_file_location(f"simulated{folder}_{path.stem}", path)
        module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        modules.append(module)
        for name, value in vars(module).items():
            is_own = isinstance(value, types.FunctionType) and value.__module__ == module.__name__
            if is_own and not name.startswith("_"):
                functions.setdefault(f"{getattr(module, '__virtualname__', path.stem)}.{name}", value)
    return modules, functions


def set_dunders(modules, clock, **dunders):
    """Return the rows for ``replaced`` that give modules what Salt's loader does, and a clock."""
    rows = [(module, f"__{name}__", value) for module in modules for name, value in dunders.items()]
    return rows + [(module, "time", clock) for module in modules if "time" in vars(module)]


class Minion(Mapping):
    """The minion of a simulated node; as a mapping, its ``__salt__``.

    :param pillar: the value of the key ``corosync``.
    :param is_local: it has no master, as with ``salt-call --local``.
    :param minion_id: by default, the one in the pillar.
    """

    def __init__(self, backend, name, pillar, is_local=False, minion_id=None):
        self.backend = backend
        self.name = name
        self.pillar = pillar
        self.is_local = is_local
        self.id = minion_id or pillar["nodes"].get(name, {}).get("minion", name)

    def call(self, function, *args, **kwargs):
        """Return what a function returns; its errors are raised."""
        with self._running():
            return self[function](*args, **kwargs)

    def respond(self, function, kwarg):
        """Return the return event of a call."""
        try:
            return {"return": self.call(function, **kwarg), "retcode": 0, "success": True}
        except (CommandExecutionError, SaltInvocationError) as error:
            return {"return": f"ERROR: {error}", "retcode": 1, "success": False}

    def highstate(self, names=STATES):
        """Apply SLS files, by default those of setup's top file, and return ``{state function: result}``."""
        chunks = []
        with self._running(chunks):
            states = compile_states(self, names)
            chunks += [state.to_chunk() for state in states]
            return run_states(states, load_folder("_states")[1])

    def apply_state(self, function, **arguments):
        """Return the result of one state by itself, as of ``state.single``."""
        with self._running():
            return load_folder("_states")[1][function](function, **arguments)

    def __getitem__(self, function):
        if self.is_simulated(function):
            return functools.partial(self._call_simulated, function)
        return load_folder("_modules")[1][function]

    def __iter__(self):
        return iter(load_folder("_modules")[1])

    def __len__(self):
        return len(load_folder("_modules")[1])

    def is_simulated(self, function):
        changes_rules = function in ("pve_firewall.admit", "pve_firewall.dismiss")
        if changes_rules and self.backend.sim.has_firewall_rules(self.name):
            return False
        if function == "pve_firewall.close_ports" and self.backend.sim.exposed:
            return False
        is_known = function.startswith("ha_manager.") or hasattr(self.backend, function.replace(".", "_"))
        return is_known and function not in NEVER_SIMULATED

    def _call_simulated(self, function, *args, **kwargs):
        if function in ("corosync.stage", "corosync.finish"):  # a node carries out only its own steps
            others = {*self.backend.sim.daemons} - {self.name}
            self.backend.sim.skipped = others if function == "corosync.stage" else set()
        value = self.backend.call(self.name, function, kwargs, args)
        if isinstance(value, str) and function not in self.backend.RETURN_TEXT:
            raise CommandExecutionError(value)
        return value

    @contextlib.contextmanager
    def _running(self, chunks=()):
        opts = {
            "id": self.id,
            "file_client": "local" if self.is_local else "remote",
            "test": False,
            "master": "203.0.113.100",
            "master_port": 4506,
        }
        modules = [*load_folder("_modules")[0], *load_folder("_states")[0]]
        dunders = {"salt": self, "opts": opts, "pillar": {"corosync": self.pillar}, "grains": {}}
        dunders["lowstate"] = chunks
        changes = set_dunders(modules, Clock(self.backend), context={}, **dunders)
        # the master takes the event by which a node tests its new firewall rules
        with_master = collections.ChainMap({"event.send": lambda *_event, **_how: True}, self)
        changes += [(module, "__salt__", with_master) for module in modules if hasattr(module, "undo_change")]
        changes.append((salt_module, "salt_call", lambda: ["salt-call", "--local"]))
        with on_node(self.backend, self.name) as machine:
            ssh = PeerSsh(machine, self.pillar)
            changes += [(peers.Peers, "_ask", staticmethod(ssh.ask)), (peers, "node_facts", ssh)]
            with replaced(changes):
                yield


class PeerSsh:
    """What a node asks of the others over ssh; it also stands for the parser of their facts."""

    SCRIPT = peers.node_facts.SCRIPT
    FactsError = peers.node_facts.FactsError

    def __init__(self, machine, pillar):
        self.machine = machine
        self.pillar = pillar

    def ask(self, name, address, command, timeout, data):
        if error := self.machine.log_in(address):
            return subprocesses.Result(255, "", error, 0.0)
        # ssh looks the host key up by the node's name, in a file of /etc/pve
        if self.machine.find_owner(address)[1] != name or not self.machine.daemon.mounted:
            return subprocesses.Result(255, "", "Host key verification failed.", 0.0)
        if not self.machine.sim.daemons[name].mounted:
            self.machine.sim.refused_logins.append((self.machine.name, address))
            return DENIED
        if command[0] == "ssh":
            target = next(word for word in command if word.startswith("root@")).removeprefix("root@")
            with on_node(self.machine.backend, name) as peer:
                error = peer.log_in(target)
            return subprocesses.Result(255 if error else 0, "", error, 0.0)
        if command[0] != "salt-call":
            return subprocesses.Result(0, name if command == ["sh", "-s"] else "", "", 0.0)
        function, *words = [word for word in command[1:] if not word.startswith("--")]
        peer = Minion(self.machine.backend, name, self.pillar, is_local=True)
        try:
            return subprocesses.Result(0, json.dumps({"local": peer.call(function, *words)}), "", 0.0)
        except CommandExecutionError as error:
            return subprocesses.Result(1, "", str(error), 0.0)

    def parse(self, name, minion):
        if not name:
            raise self.FactsError("no output")
        unread = dict.fromkeys(("bursts", "flaps", "transfers"))
        facts = self.machine.backend.report_facts(name)
        for links in facts["links"].values():
            for row in links.values():
                row.pop("counting", None)  # a console samples only its own pings
        return facts | {"minion": minion} | unread
