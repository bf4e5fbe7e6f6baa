"""The firewalls of simulated nodes: the programs that load their rules, and the packets that pass.

The product's own module writes the rules. A table is judged line by line, by a parser of its own. The lab's
stand-in for pve-firewall judges cluster.fw, with or without the rules of the firewall state. It never stops
Corosync: both ends send from one port, so connection tracking takes each packet for a reply (measured).
"""

import dataclasses
import functools
import ipaddress
import re

from pve_corosync.tools import firewall_effect

from lab.simulated_node.nft import Table
from lab.standins.firewall_lib import ruleset

CLUSTER_FW = "firewall/cluster.fw"
#: that file with the firewall on, which drops echoes, and admits SSH only from the subnet of a node's name.
FIREWALL_ON = "[OPTIONS]\nenable: 1\n"
TABLE_FILE = "/etc/pve-corosync/firewall.nft"
UNIT = "pve-corosync-firewall.service"
UNIT_LINK = f"/etc/systemd/system/multi-user.target.wants/{UNIT}"
#: what nft has loaded since the boot. A boot empties this folder, and the unit then loads TABLE_FILE.
LOADED = "/run/pve-corosync/kernel/table"
SSH_PORT = 22
WEB_PORT = 8006
MASTER = "203.0.113.100"
PUBLISH_PORT = "4505"


@functools.lru_cache
def _parse_table(data):
    return Table(data.decode()) if b"hook input" in data else None


@functools.lru_cache(maxsize=1024)
def _passes_table(data, *packet):
    table = _parse_table(data)
    return not table or table.accepts(*packet)


@functools.lru_cache
def _list_pve_rules(cluster_fw, host_fw, own_address):
    subnet = str(ipaddress.ip_network(f"{own_address}/24", strict=False))
    return ruleset.list_rules(ruleset.parse(cluster_fw), ruleset.parse(host_fw), subnet, [])


@functools.lru_cache(maxsize=1024)
def _passes_pve_rules(pve_files, protocol, source, destination, port):
    """Return whether pve-firewall accepts an echo ("icmp") or a connection to a port ("tcp")."""
    rules = _list_pve_rules(*pve_files)
    if protocol == "icmp":
        for_echoes = [rule for rule in rules if rule.protocol in ("", "icmp")]
        rules = [dataclasses.replace(rule, protocol="") for rule in for_echoes]
    return ruleset.is_accepted(rules, "IN", source, destination, port)


@functools.lru_cache
def _describe_rules(table_text, cluster_fw):
    table = _parse_table(table_text)
    in_effect = cluster_fw.encode("latin-1") if "enable: 1" in cluster_fw else b""
    restrictions = firewall_effect.list_restrictions(table.format_json() if table else "", in_effect)
    facts = {"restrictions": restrictions} if restrictions else {}
    peers = firewall_effect.list_pve_peers(in_effect)
    return facts if peers is None else facts | {"pve_firewall_peers": peers}


class Firewalls:
    """A part of ``Sim``, which has ``daemons``."""

    #: networks that are open to the Internet, unless a node has a firewall.
    exposed: frozenset = frozenset()
    #: networks on which the hoster's firewall drops SSH. No rule on a node opens them.
    no_ssh: frozenset = frozenset()
    #: networks on which the SSH port refuses connections, as with ``ListenAddress`` or a ban of fail2ban.
    no_sshd: frozenset = frozenset()
    #: networks on which sshd answers, but refuses root's login, as with ``PermitRootLogin no``.
    no_login: frozenset = frozenset()
    #: networks on which sshd forbids forwarding, as with ``AllowTcpForwarding no`` in a ``Match`` block.
    no_forwarding: frozenset = frozenset()
    #: networks on which another firewall, such as ufw, drops what other nodes send to port 8006.
    no_web: frozenset = frozenset()
    #: networks on which pveproxy does not listen, as with ``LISTEN_IP``. That stops the node itself, too.
    no_pveproxy: frozenset = frozenset()
    #: whether pve-firewall passes echoes, and SSH until it has the rules of the firewall state. A ``Site``
    #: begins so, to have a cluster.fw for its failovers to edit. Setting ``cluster_fw`` ends it.
    is_firewall_lenient = False

    @functools.cached_property
    def refused_logins(self):
        """``(source node, target address)`` of each login that sshd has refused, which a ban tool counts."""
        return []

    def log_in(self, one, address, is_reached):
        """Return what ssh says to a node that logs in at an address; "" if that works.

        :param is_reached: whether the node's packets arrive at the SSH port.
        """
        net = self.nets.get(address)
        if not is_reached:
            return f"ssh: connect to host {address} port {SSH_PORT}: Connection timed out"
        if net in self.no_sshd:
            return f"ssh: connect to host {address} port {SSH_PORT}: Connection refused"
        if net in self.no_login:
            self.refused_logins.append((one, address))
            return f"root@{address}: Permission denied (publickey,password)."
        return ""

    def report_firewall(self, name):
        """Return the facts of ``node.firewall_facts`` that a node reports only if it has them."""
        daemon = self.daemons[name]
        facts = _describe_rules(self._read_table_text(name), daemon.etc_pve.get(CLUSTER_FW) or "")
        networks = {self.nets.get(ends.get(name)) for ends in daemon.links.values()}
        if not networks & self.exposed or self.read_table(name) or not self.has_quorum(name):
            return facts
        cluster_fw, host_fw, _address = self._read_pve_files(name)
        filters = "enable: 1" in cluster_fw and "nftables: 1" not in host_fw
        if filters and self.has_cluster_fw_rules(name):
            return facts
        return facts | {"lacks_port_rules": True, "has_open_ports": not filters}

    def _read_table_text(self, name):
        disk = self.daemons[name].disk
        return disk.get(LOADED, disk.get(TABLE_FILE, b"") if UNIT_LINK in disk else b"")

    def read_table(self, name):
        """Return the table that a node has loaded; None without one."""
        return _parse_table(self._read_table_text(name))

    def has_cluster_fw_rules(self, name):
        return "[IPSET pve-corosync]" in (self.daemons[name].etc_pve.get(CLUSTER_FW) or "")

    def has_firewall_rules(self, name):
        """Return whether the firewall state has been applied on a node, or to its cluster.fw."""
        return name in self.daemons and (bool(self.read_table(name)) or self.has_cluster_fw_rules(name))

    def admits_corosync(self, source, name, port):
        """Return whether a node receives UDP packets from an address to which it sends on that port, too."""
        text = self._read_table_text(name)
        return not text or _passes_table(text, "udp", source, port, True)

    def admits_ssh(self, source, name, destination=None):
        """Return whether a node accepts SSH from an address; by default, at the address of its name."""
        if not _passes_table(self._read_table_text(name), "tcp", source, SSH_PORT):
            return False
        return self._admits_tcp(source, name, destination or self.daemons[name].published, SSH_PORT)

    def _admits_tcp(self, source, name, destination, port):
        if self.is_firewall_lenient and not self.has_cluster_fw_rules(name):
            return True
        return self._passes_pve_firewall("tcp", source, name, destination, port)

    def find_web_error(self, net, one, two):
        """Return why the first node gets no TLS handshake on port 8006 of the second; "" if it gets one."""
        if one != two:
            is_open = self._admits_tcp(self.address(net, one), two, self.address(net, two), WEB_PORT)
            if not is_open or net in self.no_web or not self.alive(net, one, two) or self.daemons[two].off:
                return "timed out"
        return "Connection refused" if net in self.no_pveproxy else ""

    def admits_echo(self, net, one, two):
        """Return whether the second node receives the echo requests of the first one on a network."""
        if net in self.no_echo:
            return False
        if self.is_firewall_lenient or not self.daemons[two].etc_pve.get(CLUSTER_FW):
            return True
        return self._passes_pve_firewall("icmp", self.address(net, one), two, self.address(net, two))

    def _passes_pve_firewall(self, protocol, source, name, destination, port=SSH_PORT):
        pve_files = self._read_pve_files(name)
        return not pve_files[0] or _passes_pve_rules(pve_files, protocol, source, destination, port)

    def _read_pve_files(self, name):
        """Return a node's cluster.fw, its host.fw, and the address of its name."""
        files = self.daemons[name].etc_pve
        host_fw = files.get(f"nodes/{name}/host.fw") or ""
        return files.get(CLUSTER_FW) or "", host_fw, self.daemons[name].published

    def admits_master(self, name):
        """Return whether a node receives its jobs over a connection that is older than pve-firewall's rules.

        Connection tracking does not know that connection, so it needs a rule of its own (measured).
        """
        for rule in _list_pve_rules(*self._read_pve_files(name)):
            is_for_jobs = rule.sport == PUBLISH_PORT or not rule.protocol
            is_from_master = ipaddress.ip_address(MASTER) in ipaddress.ip_network(rule.source)
            if rule.direction == "IN" and is_for_jobs and is_from_master:
                return rule.action == "ACCEPT"
        return True

    def admits_peer_ssh(self, net, one, two):
        """Return whether the second node accepts SSH from the first one on a network."""
        if net in self.no_ssh:
            return False
        if two not in self.daemons or not (self.read_table(two) or self.daemons[two].etc_pve.get(CLUSTER_FW)):
            return True
        return self.admits_ssh(self.address(net, one), two, self.address(net, two))


class FirewallPrograms:
    """A part of ``Machine``, which has ``sim``, ``name`` and ``daemon``."""

    def run_firewall_program(self, program, arguments, data):
        """Return ``(exit code, text)`` of a program of the firewall state; None for any other command."""
        if program == "nft":
            return self._nft(arguments, data)
        if program == "pve-firewall" and arguments == ["status"]:
            return 0, "Status: enabled/running\n"
        if program == "corosync-cmapctl" and "nodelist.node." in arguments:
            return self._list_nodelist()
        if program == "systemctl" and arguments[-1] == UNIT:
            disk = {path: text for path, text in self.daemon.disk.items() if path != UNIT_LINK}
            self.daemon.disk = disk | ({UNIT_LINK: b""} if arguments[0] == "enable" else {})
            return 0, ""
        is_for_timer = any("firewall-undo" in word or "UserspaceTimestamp" in word for word in arguments)
        return (0, "") if is_for_timer or arguments == ["daemon-reload"] else None

    def _nft(self, arguments, data):
        if arguments[:2] == ["-f", "-"] and re.search(rb"table inet pve_corosync\s", data):
            self.daemon.disk = self.daemon.disk | {LOADED: data}
            self.sim.settle()
        elif arguments[-1] == "pve_corosync":
            table = self.sim.read_table(self.name)
            return (0, table.format_json()) if table else (1, "Error: No such file or directory")
        elif "-c" not in arguments:
            return None
        return 0, ""

    def _list_nodelist(self):
        if not self.daemon.runs:
            return 1, "Failed to initialize the cmap API. Error CS_ERR_LIBRARY"
        lines = [f"runtime.votequorum.this_node_id (u32) = {self.daemon.nodeid}\n"]
        for place, name in enumerate(self.daemon.votes):
            lines.append(f"nodelist.node.{place}.name (str) = {name}\n")
            lines.append(f"nodelist.node.{place}.nodeid (u32) = {self.sim.daemons[name].nodeid}\n")
            for number, ends in self.daemon.links.items():
                if name in ends:
                    lines.append(f"nodelist.node.{place}.ring{number}_addr (str) = {ends[name]}\n")
        return 0, "".join(lines)
