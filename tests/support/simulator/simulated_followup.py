"""The functions of simulated nodes that follow the links: names, certificates, services and replication."""

import functools
import itertools
import json

from pve_corosync import addresses as ip
from pve_corosync.cluster import certificates
from pve_corosync.cluster.facts import CLUSTER_FW
from pve_corosync.node import data_network, files, firewall_access, primary_network
from pve_corosync.node import services as node_services
from pve_corosync.tools.firewall_access import find_open_subnet

from tests.support.builders.checklist_facts import exit_facts
from tests.support.simulator.simulated_machine import on_node
from tests.support.simulator.simulated_tasks import TaskFunctions
from tests.support.simulator.simulated_waits import WaitFunctions

NOT_MOUNTED = "/etc/pve is not mounted"
_find_open_subnet = functools.cache(find_open_subnet)


class FollowupFunctions(WaitFunctions, TaskFunctions):
    """A part of ``SimulatedCluster``, which has the attributes."""

    @functools.cached_property
    def reloads(self):
        """The node of each reload of the services."""
        return []

    def published(self):
        """``{node: address}`` that /etc/pve/.members has."""
        return {name: daemon.published for name, daemon in self.sim.daemons.items()}

    @property
    def datacenter_cfg(self):
        """The newest copy of the file; to set it gives it to all nodes."""
        return self._read_newest(data_network.CONFIG) or ""

    @datacenter_cfg.setter
    def datacenter_cfg(self, text):
        self._write_everywhere(data_network.CONFIG, text)

    @property
    def replaced(self):
        """The record of what a failover has replaced in that file."""
        return json.loads(self._read_newest(data_network.RECORD) or "{}")

    @replaced.setter
    def replaced(self, record):
        self._write_everywhere(data_network.RECORD, json.dumps(record) if record else None)

    @property
    def cluster_fw(self):
        """The newest copy of the firewall's file; to set it gives it to all nodes."""
        return self._read_newest(CLUSTER_FW)

    @cluster_fw.setter
    def cluster_fw(self, text):
        self._write_everywhere(CLUSTER_FW, text)
        self.sim.is_firewall_lenient = False

    def find_open_subnet(self, name):
        """The fact ``open_subnet``; every simulated subnet is a /24."""
        text = self.sim.read_etc_pve(name).get(CLUSTER_FW) or ""
        return _find_open_subnet(text.encode("latin-1"), ip.network(f"{self.sim.daemons[name].published}/24"))

    def _read_newest(self, file):
        return max(self.sim.daemons.values(), key=lambda daemon: daemon.etc_pve_version).etc_pve.get(file)

    def _write_everywhere(self, file, text):
        for daemon in self.sim.daemons.values():
            daemon.etc_pve = daemon.etc_pve | {file: text}

    def run_on_node(self, name, function, *args, **kwargs):
        """Return what a function of ``pve_corosync.node`` returns on a node, or the text of its error."""
        try:
            with on_node(self, name):
                return function(*args, **kwargs)
        except (files.Failed, files.BadArgument) as error:
            return str(error)

    def pve_node_names(self, name, addresses, test=False, force=()):
        pillar = self.get_pillar()
        return self.run_on_node(name, primary_network.update_hosts, addresses, test, force, pillar)

    def pve_node_data_network(self, name, layout, home, left, test=False, primary=None, **more):
        function = data_network.switch_networks
        return self.run_on_node(name, function, layout, home, left, test, names=primary, **more)

    def get_pillar(self):
        """Return the pillar that the minions have now."""
        return self.request.config.raw_pillar

    def pve_node_services_due(self, name):
        if name in self.due or node_services.DUE in self.sim.daemons[name].disk:
            return "the address has changed"
        return (
            "cluster.fw has old entries"
            if self.run_on_node(name, firewall_access.list_expired_nodes, self.get_pillar())
            else ""
        )

    def pve_node_configured_addresses(self, name):
        """An address that is gone with its card is still in the file."""
        return self.sim.list_configured(name)

    def pve_node_migration_network(self, name):
        return self.datacenter.get(name, {"set": {}, "networks": {}, "problems": []})

    def pve_node_publish_address(self, name, addresses, force=()):
        return self.run_on_node(name, primary_network.publish, addresses, force)

    def pve_probe_find_ban_tools(self, name, owners):
        return {"tools": []}

    def pve_node_rehearse_address(self, name):
        return {"error": self.run_on_node(name, primary_network.rehearse_publication)}

    def corosync_secure_authkey(self, name, path, test=False):
        return {"changes": {}} if self.sim.daemons[name].key else f"{path}: No such file or directory"

    def corosync_refresh_services(self, name, always=False):
        due = always or self.pve_node_services_due(name)
        self.due.discard(name)
        if due:
            self.reloads.append(name)
            self.run_on_node(name, lambda: files.remove(files.path(node_services.DUE)))
            self.run_on_node(name, firewall_access.release_expired_entries, self.get_pillar())
        names = [node_services.FIREWALL, *node_services.DAEMONS * always]
        done = {"services": {unit: {"done": "reloaded"} for unit in names}, "failed": []}
        return {"due": "yes" if due else "", "done": done if due else None}

    def pve_certs_update(self, name, force=None, reload=True):
        if self.is_cluster_locked:
            return "the lock of the cluster is held"
        address = self.sim.daemons[name].published
        before = self.certified.get(name, address)
        if force is None:
            keep = certificates.is_kept_by_pillar(self.get_pillar())
            force = certificates.needs_renewal(self.pve_certs_facts(name), address, keep)
        earlier = self.certified_earlier[name] = [*self.certified_earlier.get(name, ())]
        restored = force and before != address and address in earlier
        earlier += [before] * (before not in earlier)
        self.certified[name] = address if force else before
        if force and not reload:
            self.run_on_node(name, node_services.mark_due)
        outcome = {"changed": force, "restored": restored, "before": before, "after": self.certified[name]}
        return outcome | {"facts": self.pve_certs_facts(name)}

    def pve_certs_facts(self, name, address=None):
        keys = {peer: [f"key of {peer}"] for peer in self.sim.daemons}
        known = {p: {"present": True, "ok": True, "why": "", "fingerprints": key} for p, key in keys.items()}
        published = self.sim.daemons[name].published
        sans = [name, self.certified.get(name, published)]
        earlier = self.certified_earlier.get(name, [])  # oldest first
        faults = [] if published in sans else [f"the address {published} is not among {', '.join(sans)}"]
        found = {
            "address": address or published,
            "certificate": {"sans": sans, "covers_name": True, "days_left": 700},
            "foreign": name in self.foreign,
            "faults": faults,
            "problems": [f"certificate: {text}" for text in faults],
            "to_update": [f"certificate: {text}" for text in faults],
            "host_key_problems": [],
            "kept": None,
            "restorable": sorted(earlier),
            "put_aside": [*itertools.takewhile(sans[1].__ne__, earlier)],
        }
        found = certificates.accept_kept(found, keep=False)
        return found | {"host_key": {"fingerprint": f"key of {name}"}, "known_hosts": known}

    def pvesr_run_all(self, name, targets, timeout, budget):
        result = {"jobs": {}, "failed": {}, "skipped": {}} | self.ran.get(name, {})
        return result | dict.fromkeys(("ok", "success"), not result["failed"])

    def pvesr_run(self, name, job, timeout):
        self.jobs[name][job] |= {"fail_count": 0, "state": "OK"}
        return {"ok": True}

    def pve_certs_try_web_port(self, name, primary):
        nets = {peer: self.sim.nets.get(address) for peer, address in primary.items()}
        return {peer: self.sim.find_web_error(net, name, peer) for peer, net in nets.items()}

    def corosync_exit_facts(self, name, primary):
        daemon, ssh = self.sim.daemons[name], {}
        for peer, address in self.published().items():
            if peer == name:
                continue
            network = self.sim.nets[address]
            way = {"from": self.sim.address(network, name), "to": address}
            alive = self.passes_ssh(network, name, peer) and not self.sim.daemons[peer].off
            error = self.sim.log_in(name, address, alive)
            ssh[peer] = {"ok": not error, "connection": None if error else way, "error": error}
            ssh[peer]["forwards"] = None if error else network not in self.sim.no_forwarding
        facts = exit_facts("pve1") | {"node": name, "ssh": ssh, "certificates": self.pve_certs_facts(name)}
        facts |= {"resolved": {peer: [address] for peer, address in daemon.hosts.items()}}
        facts |= {"jobs": self.jobs.get(name, {})} | self.corosync_time_write(name)
        facts["web"] = self.pve_certs_try_web_port(name, primary)
        if daemon.mounted:
            facts["services"] = self.pve_node_services_due(name)
            return facts | {"guests": self.pve_guests_interrupted(name)}
        lacks = ("certificates", "jobs", "migration", "ssh")
        return facts | dict.fromkeys(lacks) | {"problems": dict.fromkeys(lacks, NOT_MOUNTED)}
