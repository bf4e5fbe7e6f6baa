"""A simulated cluster with guests, their storages, a scheduler, and an HA manager that needs its rounds.

pve2 was reinstalled; of two nodes, pve3. HA follows ``Manager.pm`` and ``LRM.pm``, and the scheduler
``Replication.pm``. ``guest_commands`` has the programs that an operator types.
"""

import json
import re
import time

from pve_corosync.cluster import guest_inventory, ha_services
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.members import rebuild as rebuilds
from pve_corosync.members import recover as recoveries
from pve_corosync.members import remove as removals
from pve_corosync.plan.request import build_request
from pve_corosync.tools.guests import KINDS
from pve_corosync.tools.section_config import parse_sections

from tests.support.simulator.joining_cluster import Joining
from tests.support.simulator.simulated_fencing import Fencing

STORAGES = (
    "zfspool: tank\n\tpool tank/data\n\n"
    "nfs: nas\n\tserver 192.0.2.9\n\n"
    "lvmthin: thin\n\tvgname pve\n\tthinpool data\n\n"
    "dir: bulk\n\tpath /mnt/bulk\n\tis_mountpoint 1\n\n"
    "dir: plain\n\tpath /mnt/plain\n"
)
ROUND_S = 10
#: a start waits so long for a missing disk, and blocks all other requests for that guest.
DISK_WAIT_S = 300
OPERATIONS = {"rebuild": rebuilds.rebuild, "recover": recoveries.recover, "remove": removals.remove}


def disk(vmid, number=0, storage="tank"):
    return f"{storage}:vm-{vmid}-disk-{number}"


def get_storage(volume):
    return volume.partition(":")[0]


def format_sections(rows, prefix=""):
    return "".join(
        f"{prefix}{head.replace(':', ': ')}\n" + "".join(f"\t{k} {v}\n" for k, v in options.items()) + "\n"
        for head, options in rows.items()
    )


class GuestCluster(Joining):
    def __init__(self, kind="quorum"):
        super().__init__(kind)
        self.begun = int(time.time())
        self.configs = {}  # {VMID: [node, folder, text]}
        self.pools = {name: {} for name in self.numbers}  # {node: {disk: volume}}, None without "tank"
        self.dormant = set()  # (node, storage) that is attached, but not imported, activated or mounted
        self.absent = set()  # (node, storage) that does not exist
        self.provided = {name: set() for name in self.numbers}  # bridges and folders for guests
        self.versions = {}  # {(node, disk): how new its data is}
        self.receives = {}  # {(node, disk): whether ZFS has part of the stream} of sends that were cut off
        self.rolled_back = set()  # the disks that such a receive has reset under a running guest
        self.starts = []  # (VMID, node, {disk: its version}, {disk: the newest version anywhere})
        self.interrupted = set()  # the running containers that HA has stopped for a slow or futile move
        self.replication = {}  # {job: options}
        self.resources = {}  # {service: options}
        self.status = {}  # {service: the manager's row}
        self.in_maintenance = set()
        self.maintenance_ends = {}  # {node: when HA has carried out the queued command}
        self.texts = {}  # other files
        self.running = set()  # (VMID, node)
        self.blocked = {}  # {VMID: end of the start that waits for a disk}
        self.last_round = 0
        self.fencing = Fencing(
            self.is_member,
            locate=lambda service: self.configs[service.partition(":")[2]][0],
            select_node=lambda service: self.select_node(service, self.status[service]),
            move=self.steal,
        )
        self.progress = []
        self.more_facts = {}  # {node: facts}
        facts = self.sim.facts
        self.sim.facts = lambda name, group: self.complete_facts(name, facts(name, group))

    def add_guest(self, vmid, node, replicas, folder="qemu-server", disks=1, ha=None, more="", **options):
        """Add a guest.

        :param replicas: ``{node: age}``. :param ha: the manager's state. :param more: lines of its config.
        """
        names = [disk(vmid, number) for number in range(disks)]
        text = "".join(f"scsi{n}: {name}\n" for n, name in enumerate(names))
        self.configs[vmid] = [node, folder, text + more]
        self.guests = self.guests | {f"{node}/{folder}/{vmid}.conf": "0"}
        for number, (target, age) in enumerate(replicas.items()):
            self.pools[target] |= {name: {"synced": self.begun - age, "is_written": False} for name in names}
            if target != node:
                self.replication[f"{vmid}-{number}"] = {"target": target, "source": node}
        if ha:
            service = f"{KINDS[folder]}:{vmid}"
            self.resources[service] = {"state": "started"} | options
            self.status[service] = {"node": node, "state": ha}
        if ha == "started" and self.is_member(node) and self.has_disks(vmid, node):
            self.running.add((vmid, node))
            self.status[service]["running"] = 1

    def type(self, operation, subject=None, force=(), test=False, **options):
        """Return the report of a command; the journal of one that failed is kept for the next."""
        self.jid = str(int(self.jid) + 1)
        self.notes = []
        request = build_request(self.request.config, force=force)
        try:
            report = OPERATIONS[operation](request, self, subject or self.node, test=test, **options)
        finally:
            self.earlier = [*self.earlier, *self.notes]
        if not report["retcode"] and not test:
            self.earlier = []
        return report

    def report_progress(self, text):
        self.progress.append(text)

    def complete_facts(self, name, facts):
        bridges = {item: [item] for item in self.provided[name] if not item.startswith("/")}
        is_in_doubt = name == self.node and self.sim.daemons[name].runs
        more = {"cards": facts.get("cards", {}) | bridges, "disks_in_doubt": is_in_doubt}
        owned = [vmid for vmid, config in self.configs.items() if config[0] == name]
        more["receiving_guests"] = [vmid for vmid in owned if self.list_receives(vmid, name)]
        return facts | more | self.more_facts.get(name, {})

    # ---- what is true

    def read_sections(self, name):
        return parse_sections(self.texts.get(name, STORAGES if name == "storage.cfg" else ""))

    def list_disks(self, vmid):
        """Return the guest's disks on local storages."""
        return re.findall(r"(?m)^\w+: ((?:tank|thin|bulk|plain):[^,\n]+)", self.configs[vmid][2])

    def can_read(self, node, storage):
        if storage == "tank" and self.pools[node] is None:
            return False
        return (node, storage) not in self.dormant | self.absent

    def can_use(self, node, storage):
        (row,) = [row for head, row in self.read_sections("storage.cfg").items() if head.endswith(storage)]
        is_enabled = row.get("disable", "0") == "0" and node in row.get("nodes", node).split(",")
        return is_enabled and self.can_read(node, storage)

    def has_disks(self, vmid, node):
        disks = self.list_disks(vmid)
        return all(self.can_use(node, get_storage(name)) and name in self.pools[node] for name in disks)

    def has_surroundings(self, vmid, node):
        needed = re.findall(r"(?m)(?:bridge=|^mp\d+: (?=/))([^,\n]+)", self.configs[vmid][2])
        return self.provided[node] >= set(needed)

    def list_receives(self, vmid, node):
        return [name for name in self.list_disks(vmid) if (node, name) in self.receives]

    def find_newest(self, volume):
        return max((version for (_, name), version in self.versions.items() if name == volume), default=0)

    def start(self, vmid, node):
        disks = self.list_disks(vmid)
        own = {name: self.versions.get((node, name), 0) for name in disks}
        self.starts.append((vmid, node, own, {name: self.find_newest(name) for name in disks}))
        self.running.add((vmid, node))

    def send(self, volume, source, target):
        self.pools[target][volume] = self.pools[source][volume] | {"is_written": False}
        self.versions[target, volume] = self.versions.get((source, volume), 0)

    def delete(self, volume, node):
        self.pools[node].pop(volume, None)
        self.versions.pop((node, volume), None)

    # ---- what Proxmox VE does by itself

    def wait(self, seconds):
        self.clock += seconds
        self.wake()

    def wake(self):
        super().wake()
        while self.last_round + ROUND_S <= self.clock:
            self.last_round += ROUND_S
            self.run_scheduler()
            self.run_manager()

    def expire_receives(self):
        """Let TCP's keepalive end the connections of the sends that were cut off."""
        for vmid, node in self.running:
            self.rolled_back.update(self.list_receives(vmid, node))
        self.receives.clear()

    def is_member(self, name):
        return self.sim.daemons[name].runs and self.sim.has_quorum(name)

    def is_online(self, name):
        return self.is_member(name) and name not in self.in_maintenance

    def run_scheduler(self):
        for name, job in list(self.replication.items()):
            vmid = name.partition("-")[0]
            node = self.configs[vmid][0]
            if not self.is_member(node):
                continue
            if job["source"] != node:
                job.update(source=node, target=job["source"] if job["target"] == node else job["target"])
            if job.get("remove_job") == "full":
                if not self.is_member(job["target"]):  # the removal begins there, over SSH
                    continue
                for volume in self.list_disks(vmid):
                    if get_storage(volume) == "tank" and self.can_use(job["target"], "tank"):
                        self.delete(volume, job["target"])
            if "remove_job" in job:
                del self.replication[name]
            elif self.is_member(job["target"]) and self.can_use(job["target"], "tank"):
                self.replicate(vmid, node, job["target"])

    def replicate(self, vmid, source, target):
        """It overwrites a copy that has a snapshot of a replication, whatever was written there since."""
        volumes = [name for name in self.list_disks(vmid) if get_storage(name) == "tank"]
        if not (self.can_use(source, "tank") and all(name in self.pools[source] for name in volumes)):
            return
        for name in volumes:
            old = self.pools[target].get(name)
            if old and not (old["synced"] and self.pools[source][name]["synced"]):
                return
            is_running = (vmid, source) in self.running
            self.pools[source][name] = {"synced": self.begun + int(self.last_round), "is_written": is_running}
            self.send(name, source, target)

    def select_node(self, service, row):
        """Return the node for a service that is to run, as ``select_service_node`` does."""
        options = self.resources[service]
        rule = self.read_sections(ha_services.GROUPS).get(f"group:{options.get('group')}")
        stays = rule.get("nofailback") == "1" if rule else str(options.get("failback")) == "0"
        for head, other in self.read_sections(ha_services.RULES).items():
            if (
                head.startswith("node-")
                and service in other["resources"].split(",")
                and "disable" not in other
            ):
                rule = other
        rule = rule or {}
        ranks = {} if "1" in (rule.get("strict"), rule.get("restricted")) else dict.fromkeys(self.numbers, -1)
        named = {name: int(rank or 0) for name, rank in re.findall(r"(pve\d):?(\d*)", rule.get("nodes", ""))}
        if rule.get("affinity") == "negative":
            named = {name: 0 for name in self.numbers if name not in named}
        ranks |= named
        ranks = {name: rank for name, rank in ranks.items() if self.is_online(name)}
        best = [name for name in ranks if ranks[name] == max(ranks.values())]
        together = self.locate_partners(service, "positive")
        separate = self.locate_partners(service, "negative")
        best = [name for name in best if name not in separate]
        is_allowed = row["node"] in together or row["node"] not in separate
        if not best or (stays and row["node"] in ranks and is_allowed):
            return row["node"]
        if {*best} & {*together}:
            return max(best, key=together.count)
        if row.get("maintenance_node") in best:
            return row["maintenance_node"]
        return row["node"] if row["node"] in best else best[-1]

    def locate_partners(self, service, affinity):
        """Return the nodes of the active services that share a resource affinity rule with one."""
        partners = set()
        for head, rule in self.read_sections(ha_services.RULES).items():
            if head.startswith("resource-") and rule["affinity"] == affinity and "disable" not in rule:
                if service in (members := rule["resources"].split(",")):
                    partners.update(members)
        rows = [row for name, row in self.status.items() if name in partners - {service}]
        return [row["node"] for row in rows if row["state"] != "stopped"]

    def migrate(self, vmid, row, target):
        """A container is stopped first. After a failure, HA tries again instead of starting the guest."""
        source, folder, _text = self.configs[vmid]
        disks = self.list_disks(vmid)
        was_running = (vmid, source) in self.running
        is_possible = self.has_disks(vmid, source) and all(
            self.can_use(target, get_storage(d)) for d in disks
        )
        is_ready = is_possible and self.has_surroundings(vmid, target)
        if folder == "lxc" and was_running:
            self.running.discard((vmid, source))
            row["running"] = 0
            if not (is_ready and all(name in self.pools[target] for name in disks)):
                self.interrupted.add(vmid)
        if not is_possible or (was_running and folder != "lxc" and not is_ready):
            return
        for name in disks:
            self.send(name, source, target)
        self.configs[vmid][0] = row["node"] = target
        if (vmid, source) in self.running:
            self.running ^= {(vmid, source), (vmid, target)}

    def steal(self, service, node):
        self.configs[service.partition(":")[2]][0] = node

    def run_manager(self):
        has_quorum = any(map(self.is_member, self.numbers))
        if not (has_quorum and self.fencing.run_round(self.status, self.resources, self.last_round)):
            return
        self.in_maintenance -= {name for name, end in self.maintenance_ends.items() if end <= self.last_round}
        for service, options in self.resources.items():
            vmid, request = service.partition(":")[2], options["state"]
            home = self.configs[vmid][0]
            if request == "ignored":
                self.status.pop(service, None)
                continue
            row = self.status.setdefault(service, {"node": home, "state": "stopped"})
            if row["state"] == "freeze" and self.is_member(row["node"]):
                row["state"] = "started"
            elif (row["state"], request) == ("error", "disabled"):
                row["state"] = "stopped"
            elif row["state"] == "stopped":
                row.update(node=home, state="started" if request == "started" else "stopped")
            elif row["state"] == "started" and request != "started":
                row.update(state="request_stop", running=0)
            elif self.is_member(row["node"]) and self.last_round >= self.blocked.get(vmid, 0):
                if row["state"] == "started" and (target := self.select_node(service, row)) != row["node"]:
                    self.migrate(vmid, row, target)
                else:
                    self.run_agent(vmid, row, home)

    def run_agent(self, vmid, row, home):
        has_waited = self.blocked.pop(vmid, None)
        if row["state"] not in ("started", "request_stop"):
            return
        if row["node"] != home:
            row["state"] = "error"
        elif row["state"] == "request_stop":
            self.running.discard((vmid, home))
            row["state"] = "stopped"
        elif not self.has_surroundings(vmid, home):
            row["state"] = "error"
        elif self.has_disks(vmid, home):
            if (vmid, home) not in self.running:
                self.start(vmid, home)
            row["running"] = 1
        elif has_waited:
            row["state"] = "error"
        else:
            self.blocked[vmid] = self.last_round + DISK_WAIT_S

    # ---- functions of the nodes

    def pve_guests_describe(self, name, node=None, guest=None):
        states = dict.fromkeys(self.in_maintenance, "maintenance")
        texts = dict.fromkeys(guest_inventory.FILES, "") | {
            "storage.cfg": STORAGES,
            "replication.cfg": format_sections(self.replication, "local: "),
            ha_services.RESOURCES: format_sections(self.resources),
            ha_services.MANAGER: json.dumps({"service_status": self.status, "node_status": states}),
        }
        configs = {(home, folder, vmid): text for vmid, (home, folder, text) in self.configs.items()}
        selected = {key: text for key, text in configs.items() if node or key[2] == guest}
        return guest_inventory.build_inventory(selected, texts | self.texts)

    def pvecm_old_keys(self, name, names, keys, host_keys):
        return {"authorized_keys": [], "known_hosts": []}

    def pve_guests_volumes(self, name, pools):
        def list_volumes(storage):
            if self.can_read(name, storage):
                return {
                    key: row | ({"is_receiving": True} if self.receives.get((name, key)) else {})
                    for key, row in (self.pools[name] or {}).items()
                    if get_storage(key) == storage
                }
            return (
                {} if storage == "plain" and self.is_member(name) else None
            )  # Proxmox VE has made the folder

        return {storage: list_volumes(storage) for storage in pools}

    def pvesr_end_receives(self, name, guests):
        volumes = [volume for vmid in guests for volume in self.list_receives(vmid, name)]
        for volume in volumes:
            self.effect()
            del self.receives[name, volume]
        return {"ended": [{"kind": "receive", "volume": volume} for volume in volumes]}

    def pve_guests_check_needs(self, name, needs):
        return {need: need in self.provided[name] for need in needs}

    def pve_guests_importable_pools(self, name):
        return ["tank"] if (name, "tank") in self.dormant else []

    def pve_guests_missing_disks(self, name, guests=None):
        inventory = self.pve_guests_describe(name, node=name)
        volumes = self.pve_guests_volumes(name, inventory["pools"])
        missing = GuestSurvey(inventory, {name: volumes}).describe_missing(name)
        return {vmid: row for vmid, row in missing.items() if guests is None or vmid in guests}

    def pve_guests_request_state(self, name, guest, state):
        self.effect()
        return self.set_service(f"{KINDS[self.configs[guest][1]]}:{guest}", state=state) or True

    def set_service(self, service, **options):
        """Do what ``ha-manager set`` does; return its error."""
        if self.status.get(service, {}).get("state") == "error" and options.get("state") != "disabled":
            return f"service '{service}' in error state, must be disabled and fixed first"
        self.resources[service] |= options
        return ""

    def pve_guests_take(self, name, guest, source):
        self.effect()
        assert self.configs[guest][0] == source and self.writable(name)
        self.configs[guest][0] = name
        return True

    def pve_node_tasks(self, name):
        vmids = [vmid for vmid, end in self.blocked.items() if end > self.clock]
        return [f"UPID:{name}:00000001:00000001:00000001:qmstart:{vmid}:root@pam:" for vmid in vmids]
