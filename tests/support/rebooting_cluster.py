"""The simulated cluster with an HA that works in rounds of 10 s, as pve-ha-manager does.

Commands are queued. A failed migration is repeated at once, and a container is stopped for each attempt. A
guest in the state ``error`` stays where it is. ``reboots`` has each rebooted node with its running guests.
"""

from dataclasses import dataclass

from pve_corosync.members import reboot
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support import simulation
from tests.support.simulated_cluster import ARMED, SimulatedCluster, pillar

ROUND_S = 10


@dataclass
class Guest:
    node: str
    state: str = "started"
    runs: bool = True
    obstacle: str = ""  #: why its migration fails
    is_pinned: bool = False  #: HA's rules leave it no other node, and no call reports that
    origin: str = ""
    target: str = ""
    attempts: int = 0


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
        self.next_round = ROUND_S
        self.storage_delay = 0.0  # seconds after a boot until the storage "tank" is active
        self.reboots = []
        self.arrivals_without_storage = []

    def reboot(self, *nodes, force=(), maintenance=True):
        """Type the command; it finds the journal of its earlier runs."""
        self.earlier = list(self.notes)
        request = build_request(load_config(pillar(self.nodes)), force=force)
        return reboot.reboot(request, self, *nodes, patience=300, maintenance=maintenance)

    def wake(self):
        super().wake()
        while self.next_round <= self.clock:
            self.next_round += ROUND_S
            self.manage()
        disarm = {"mode": "freeze", "state": "disarmed"} if self.disarmed else None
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
            if guest.state != "error":
                self.move(name, guest, online)

    def move(self, name, guest, online):
        if guest.target and not guest.obstacle:
            guest.node = guest.target
            if not self.corosync_storage_states(guest.node)["tank"]:
                self.arrivals_without_storage.append(name)
        guest.target = ""
        if guest.node in self.in_maintenance and online and not guest.is_pinned:
            guest.origin, guest.target = guest.node, online[0]
        elif guest.origin in online:
            guest.origin, guest.target = "", "" if guest.origin == guest.node else guest.origin
        guest.attempts += bool(guest.target)
        guest.state = "migrate" if guest.target else "started"
        guest.runs = not (guest.target and name.startswith("ct:"))

    def list_guests(self, node):
        return {name: guest for name, guest in self.services.items() if guest.node == node}

    def ha_manager_at_reboot(self, name):
        here = self.list_guests(name)
        coming = {key: row for key, row in self.services.items() if name in (row.origin, row.target)}
        return {
            "policy": self.policy,
            "maintenance": name in self.kept_free,
            "state": "maintenance" if name in self.in_maintenance else "online",
            "disarmed": "freeze" if self.disarmed else "",
            "services": {key: row.state for key, row in here.items() if row.state != "error"},
            "failed": [key for key, row in here.items() if row.state == "error"],
            "attempts": {key: str(row.attempts) for key, row in here.items() if row.target},
            "unsettled": {} if name in self.kept_free else {key: row.state for key, row in coming.items()},
            "stuck": [],
        }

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

    def corosync_ready_facts(self, name, brief=False):
        facts = super().corosync_ready_facts(name, brief)
        for service, guest in {} if brief else self.list_guests(name).items():
            kind, _, vmid = service.partition(":")
            facts["guests"][vmid] = {"kind": kind, "name": "shop", "runs": guest.runs, "onboot": False}
            if guest.obstacle:
                facts["ha"].setdefault("obstacles", {})[service] = [guest.obstacle]
        return facts

    def corosync_storage_states(self, name, timeout=None):
        daemon = self.sim.daemons[name]
        is_booting = name in dict(self.reboots) and self.clock < daemon.booted + self.storage_delay
        return {"local": True, "tank": not is_booting, "retired": False}

    def corosync_reboot_node(self, name, boot):
        answer = super().corosync_reboot_node(name, boot)
        if name in self.away:
            assert len(self.nodes) > 2 or self.disarmed, "HA resets the other node"
            self.reboots.append((name, [key for key, row in self.list_guests(name).items() if row.runs]))
        return answer
