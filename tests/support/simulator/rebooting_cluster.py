"""The simulated cluster with an HA that works in rounds of 10 s, as pve-ha-manager does.

Commands are queued. A failed migration is repeated at once, and a container is stopped for each attempt. A
guest starts one round after it has arrived; if it cannot, it ends in the state ``error``, and stays where it
is. ``reboots`` has each rebooted node with its running guests.
"""

import json
from dataclasses import dataclass

from pve_corosync.cluster import ha_services
from pve_corosync.members import reboot
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import ARMED, SimulatedCluster, pillar

ROUND_S = 10
#: rounds until HA gives up a guest that does not start: it restarts and relocates it once.
START_ROUNDS = 4
#: seconds for a guest to shut down.
SHUTDOWN_S = 90


@dataclass
class Guest:
    node: str
    state: str = "started"
    runs: bool = True
    obstacle: str = ""  #: why its migration fails
    is_pinned: bool = False  #: HA's rules leave it no other node, and no call reports that
    starts_on: tuple | None = None  #: the nodes that have its device; None for all
    failed_starts: int = 0
    origin: str = ""
    target: str = ""
    attempts: int = 0
    stops_at: float | None = None  #: the end of its shutdown


class RebootingCluster(SimulatedCluster):
    def __init__(self, nodes=("pve1", "pve2", "pve3"), policy="conditional"):
        request = build_request(load_config(pillar(nodes)), "nominal")
        super().__init__(request, simulation.Sim({0: "vrack"}, nodes))
        self.nodes = nodes
        self.policy = policy
        self.services = {"vm:100": Guest("pve1"), "ct:101": Guest("pve1")}
        self.queue = []
        self.in_maintenance = set()  # by the manager's state; ``kept_free`` are the requests
        self.disarmed = False
        self.disarm_mode = "freeze"
        self.next_round = ROUND_S
        self.manager_ended_at = None
        self.storage_delay = 0.0  # seconds after a boot until the storage "tank" is active
        self.shuts_down_for = 0.0  # seconds for which minion and Corosync outlast the command to reboot
        self.shutdowns = {}  # node -> when it goes down
        self.reboots = []
        self.unmanaged = {name: {} for name in nodes}  # as ``pve_guests.list`` has them
        self.cards = {name: {"vmbr1": ["enp2s0"], "bond0": ["eno1", "eno2"]} for name in nodes}
        self.inactive = set()  # (node, storage)
        self.on_reboot = lambda name: None
        self.arrivals_without_storage = []

    def reboot(self, *nodes, force=(), maintenance=True, test=False):
        """Type the command; it finds the journal of its earlier runs."""
        self.earlier = list(self.notes)
        request = build_request(load_config(pillar(self.nodes)), force=force)
        return reboot.reboot(request, self, *nodes, patience=300, maintenance=maintenance, test=test)

    def wake(self):
        for name in [name for name, then in self.shutdowns.items() if then <= self.clock]:
            del self.shutdowns[name]
            self.go_down(name, self.sim.daemons[name].boot)
        super().wake()
        while self.next_round <= self.clock:
            self.next_round += ROUND_S
            if self.manager_ended_at is None:
                self.manage()
        disarm = {"mode": self.disarm_mode, "state": "disarmed"} if self.disarmed else None
        for name, daemon in self.sim.daemons.items():
            self.ha[name] = ARMED | {"armed": not self.disarmed}
            daemon.ha = {"configured": True, "armed": not self.disarmed, "disarm": disarm}
            daemon.ha["resources"] = list(self.services)

    def manage(self):
        self.in_maintenance = set(self.kept_free)
        commands, self.queue = self.queue, []
        if self.disarmed:
            return
        for node, enable in commands:
            (self.kept_free.add if enable else self.kept_free.discard)(node)
        online = [name for name in self.nodes if name not in (*self.in_maintenance, *self.away)]
        for name, guest in self.services.items():
            if guest.state not in ("error", "stopped"):
                self.move(name, guest, online)
            elif guest.stops_at and guest.stops_at <= self.clock:
                guest.runs, guest.stops_at = False, None

    def stop_guest(self, service, state="stopped"):
        """``ha-manager set --state``. ``qm shutdown`` and the web interface ask HA for ``stopped``."""
        guest = self.services[service]
        assert guest.state != "error" or state == "disabled", (
            "in error state, must be disabled and fixed first"
        )
        guest.state, guest.target, guest.stops_at = "stopped", "", self.clock + SHUTDOWN_S

    def move(self, name, guest, online):
        if not (guest.target or guest.runs):
            self.start_guest(guest)
            return
        if guest.target and not guest.obstacle:
            guest.node = guest.target
            if not self.corosync_storage_states(guest.node)["tank"]:
                self.arrivals_without_storage.append(name)
            if not guest.runs:
                guest.state, guest.target = "started", ""
                return
        guest.target = ""
        if guest.node in self.in_maintenance and online and not guest.is_pinned:
            guest.origin, guest.target = guest.node, online[0]
        elif guest.origin in online:
            guest.origin, guest.target = "", "" if guest.origin == guest.node else guest.origin
        guest.attempts += bool(guest.target)
        guest.state = "migrate" if guest.target else "started"
        guest.runs = not (guest.target and name.startswith("ct:"))

    def start_guest(self, guest):
        guest.runs = guest.starts_on is None or guest.node in guest.starts_on
        guest.failed_starts += not guest.runs
        if guest.failed_starts >= START_ROUNDS:
            guest.state = "error"

    def list_guests(self, node):
        return {name: guest for name, guest in self.services.items() if guest.node == node}

    def ha_manager_at_reboot(self, name):
        files = {ha_services.MANAGER: json.dumps(self.build_manager_status())}
        return {"policy": self.policy} | ha_services.Services.read(files, self.clock).describe_node(name)

    def build_manager_status(self):
        """Return the content of ha/manager_status."""
        services = {}
        for name, guest in self.services.items():
            is_frozen = self.disarmed and self.disarm_mode == "freeze" and guest.state == "started"
            row = {"state": "freeze" if is_frozen else guest.state, "node": guest.node}
            optional = {"target": guest.target, "maintenance_node": guest.origin, "running": int(guest.runs)}
            services[name] = row | {"uid": str(guest.attempts)} | {key: v for key, v in optional.items() if v}
        states = dict.fromkeys(self.nodes, "online") | dict.fromkeys(self.away, "unknown")
        status = {
            "timestamp": self.clock if self.manager_ended_at is None else self.manager_ended_at,
            "node_status": states | dict.fromkeys(self.in_maintenance, "maintenance"),
            "node_request": {name: {"maintenance": 1} for name in self.kept_free},
            "service_status": services,
        }
        return (
            status | {"disarm": {"mode": self.disarm_mode, "state": "disarmed"}} if self.disarmed else status
        )

    def ha_manager_maintenance(self, name, node, enable, timeout):
        if enable and self.disarmed and node not in self.kept_free:
            return "HA is disarmed"
        changed = dict(self.queue).get(node, node in self.kept_free) != enable
        if changed:
            self.queue.append((node, enable))
        return {"changed": changed, "maintenance": enable, "services": {}}

    def ha_manager_migration_error(self, name, service, seconds):
        return {"cause": self.services[service].obstacle}

    def ha_manager_disarm(self, name, **_options):
        self.disarmed = True
        return {"changed": True}

    def ha_manager_arm(self, name, **_options):
        self.disarmed = False
        return {"changed": True}

    def read_kept_facts(self, name):
        return super().read_kept_facts(name) | {"cards": dict(self.cards[name])}

    def pve_guests_list(self, name):
        guests = {vmid: dict(row) for vmid, row in self.unmanaged[name].items()}
        for service, guest in self.list_guests(name).items():
            kind, _, vmid = service.partition(":")
            guests[vmid] = {"kind": kind, "name": "shop", "runs": guest.runs, "onboot": False}
            guests[vmid]["ids"] = [f"bc:24:11:00:0{vmid[0]}:{vmid[1:]}"]
        return guests

    def corosync_ready_facts(self, name, brief=False):
        facts = super().corosync_ready_facts(name, brief)
        for service, guest in {} if brief else self.list_guests(name).items():
            if guest.obstacle and guest.state != "stopped":
                facts["ha"].setdefault("obstacles", {})[service] = [guest.obstacle]
        return facts

    def corosync_storage_states(self, name, timeout=None):
        daemon = self.sim.daemons[name]
        is_booting = name in dict(self.reboots) and self.clock < daemon.booted + self.storage_delay
        return {
            "local": True,
            "tank": not is_booting and (name, "tank") not in self.inactive,
            "retired": False,
        }

    def corosync_reboot_node(self, name, boot):
        if not self.shuts_down_for:
            return self.go_down(name, boot)
        self.shutdowns[name] = self.clock + self.shuts_down_for
        return {"reboots": True}

    def go_down(self, name, boot):
        answer = super().corosync_reboot_node(name, boot)
        if name in self.away:
            assert len(self.nodes) > 2 or self.disarmed, "HA resets the other node"
            self.reboots.append((name, [key for key, row in self.list_guests(name).items() if row.runs]))
            self.on_reboot(name)
        return answer
