"""The functions of simulated nodes for HA, a reboot and the removal of a member."""

from pve_corosync import conf
from pve_corosync.plan.plan import Step

NO_HA = {"armed": False, "configured": False, "lrm": "active", "crm": "active", "disarm_supported": True}


class MemberFunctions:
    """A part of ``SimulatedCluster``, which has the attributes."""

    machine_ids = ("bc:24:11:00:00:01",)  #: of the master
    revoked = ()  #: the fingerprints of the keys that were dropped

    # ---- HA

    def cmd_has_exec(self, name, cmd):
        return "is not installed" not in str(self.ha.get(name))

    def ha_manager_facts(self, name):
        return self.ha.get(name, dict(NO_HA))

    def ha_manager_at_reboot(self, name):
        services = {"vm:100": "started"} if name in self.stay else {}
        own = {"policy": "conditional", "maintenance": name in self.kept_free, "services": services}
        return own | {
            "state": "maintenance" if name in self.kept_free else "online",
            "states": {"vm:100": "started"} if self.stay else {},
            "unsettled": self.unsettled.get(name, {}),
            "stuck": [],
            "disarmed": "",
            "kept_free": sorted(self.kept_free - {name}),
            "attempts": {},
            "staying": {},
            "failed": [],
        }

    def ha_manager_maintenance(self, name, node, enable, timeout):
        assert name != node and timeout == 0
        changed = enable != (node in self.kept_free)
        change = self.kept_free.add if enable else self.kept_free.discard
        change(node)
        return {"changed": changed, "maintenance": enable, "services": {}}

    # ---- a reboot

    def corosync_ready_facts(self, name, brief=False):
        daemon = self.sim.daemons[name]
        if brief:
            refused = self.returns.get(("systemctl reboot", name), "")
            return {"boot": daemon.boot, "since": daemon.booted, "refused": refused, "noout": []}
        quiet = {
            "ceph": {"configured": False},
            "guests": self.pve_guests_list(name),
            "jobs": {},
            "ha": self.ha_manager_at_reboot(name),
            "packages": [],
            "unfinished_packages": [],
            "incoming": False,
            "problems": {},
        }
        return quiet | {"boot": daemon.boot, "tasks": self.tasks.get(name, [])}

    def pve_guests_list(self, name):
        return {}

    def corosync_storage_states(self, name, timeout=None):
        return {"local": True}

    def corosync_reboot_node(self, name, boot):
        daemon = self.sim.daemons[name]
        assert boot == daemon.boot, "it has been rebooted meanwhile"
        if ("systemctl reboot", name) in self.returns:  # why systemd refuses it
            return {"reboots": True}
        self.sim.harm(name, "it is off")
        daemon.boot, self.away[name] = boot + "+", self.clock + self.boots_for
        return {"reboots": True}

    # ---- a member leaves

    def pvecm_guests(self, name):
        return self.guests

    def pvecm_release_lock(self, name):
        return True

    def pvesr_end_receives(self, name, guests):
        return {"ended": []}

    def pvesr_list(self, name):
        return self.jobs.get(name, {})

    def pvesr_find_ssh_ports(self, name, target, address):
        return {"port": 22, "current": 22}

    def pvecm_try_ssh_port(self, name, target, address):
        port = self.pvesr_find_ssh_ports(name, target, address)["port"]
        return {"open": self.network_connect(name, address, port, 3)["result"]}

    def network_connect(self, name, host, port, timeout):
        return {"result": (host, port) in self.open, "comment": ""}

    def pve_guests_missing_disks(self, name, guests=None):
        return {}

    def pve_guests_check_needs(self, name, needs):
        return dict.fromkeys(needs)

    def pve_guests_describe(self, name, node=None, guest=None):
        return {"guests": {}, "pools": {}, "is_disarmed": False}

    def pvecm_old_keys(self, name, names, keys, host_keys):
        row = {"type": "ssh-rsa", "fingerprint": "SHA256:old", "name": f"root@{names[0]}"}
        return {"authorized_keys": [] if row["fingerprint"] in self.revoked else [row], "known_hosts": []}

    def pvecm_own_keys(self, name):
        return [f"SHA256:{name}"]

    def pvecm_drop_key(self, name, fingerprint):
        self.revoked = (*self.revoked, fingerprint)
        return {"dropped": ["/etc/pve/priv/authorized_keys"]}

    def pvecm_delnode(self, member, /, name):
        if not any(member in group and self.sim.quorate(group) for group in self.sim.partitions()):
            return "cluster not ready - no quorum?"
        document = conf.parse(self.sim.daemons[member].cluster)
        if name not in document.nodes():
            return {"changed": False, "version": document.version, "text": ""}
        document.remove_node(name)
        document.set_version(document.version + 1)
        prompt = {*self.sim.daemons} - {*self.lags}
        self.sim.take(Step("cluster", document.version, document.text, ""), files=prompt, reloads=prompt)
        return {"changed": True, "version": document.version, "text": f"Killing node {name}"}
