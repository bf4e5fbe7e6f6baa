"""One node of ``simulation.py``: its files, and what its Corosync runs. It has a parser of its own."""

import functools
import hashlib
import math
import re

#: the ids of the first nodes. Nodes come and go, so real ids have gaps and do not follow the names.
NODEIDS = {1: 7, 2: 3, 3: 5, 4: 2, 5: 9}
#: the seconds for which the nodes have run when the clock begins.
UPTIME_S = 500.0
#: what ``corosync.device`` returns on a node that has never had a QDevice.
NO_QDEVICE = {
    "installed": False,
    "active": False,
    "enabled": False,
    "authority": "",
    "cluster": "",
    "arbiter": "",
    "tie_breaker": "",
    "store": False,
}


def nodeid(number):
    """Corosync's id of the node with a number."""
    return NODEIDS.get(number, number + 10)


class Unreadable(ValueError):
    """Corosync refuses the file."""


#: the number of a link with a comment behind it, which corosync takes for a part of the value.
COMMENT = re.compile(r"^\s*linknumber: \d+ .*$", re.M)


def read(text):
    """``(version, {link: {node: address}}, {link: options})`` of a corosync.conf in PVE's form."""
    if COMMENT.search(text):
        raise Unreadable(COMMENT.search(text)[0].strip())
    if text.count("{") != text.count("}"):
        raise Unreadable("Missing closing brace")
    version, links, options = version_of(text), {}, {}
    for block in re.findall(r"^\s*node \{\n(.*?)\}", text, re.M | re.S):
        name = re.search(r"name: (\S+)", block).group(1)
        for number, addr in re.findall(r"ring(\d)_addr: (\S+)", block):
            links.setdefault(int(number), {})[name] = addr
    for block in re.findall(r"^\s*interface \{\n(.*?)\}", text, re.M | re.S):
        keys = dict(re.findall(r"(\S+): (\S+)", block))
        options[int(keys.pop("linknumber"))] = keys
    return version, links, options


@functools.lru_cache
def count_section_votes(text):
    """The votes of a file's QDevice; 0 if it has none."""
    section = re.search(r"^  device \{\n(.*?)^  \}", text, re.M | re.S)
    if not section:
        return 0
    votes = re.search(r"^    votes: (\d+)$", section[1], re.M)
    return int(votes[1]) if votes else text.count("  node {\n") - 1


@functools.lru_cache
def read_expected_votes(text):
    """A file's ``quorum.expected_votes``; 0 if it has none."""
    said = re.search(r"^\s*expected_votes: (\d+)$", text, re.M)
    return int(said[1]) if said else 0


def votes_of(text):
    """``({node: votes}, votes that make a quorum)`` of a file."""
    votes = {}
    for block in re.findall(r"^\s*node \{\n(.*?)\}", text, re.M | re.S):
        keys = dict(re.findall(r"(\S+): (\S+)", block))
        votes[keys["name"]] = int(keys.get("quorum_votes", 1))
    expected = read_expected_votes(text) or sum(votes.values()) + count_section_votes(text)
    return votes, 1 if re.search(r"^\s*two_node: 1$", text, re.M) else expected // 2 + 1


#: what a daemon takes at its start only: a reload passes over it (exec/cfg.c remove_ro_entries; measured).
AT_START = re.compile(r"^  (?:cluster_name|transport): .*\n", re.M)


@functools.lru_cache
def version_of(text):
    """The version of a file, also of one that corosync refuses."""
    return int(re.search(r"^\s*config_version: (\d+)$", text, re.M).group(1))


@functools.lru_cache
def name_of(text):
    """The cluster's name in a file."""
    return re.search(r"^\s*cluster_name: (\S+)$", text, re.M).group(1)


def port(number, options):
    """UDP port of a link."""
    return int(options.get(number, {}).get("mcastport", 5405 + number))


def read_ping_timers(options, count):
    """Milliseconds between the pings of a link, in knet's ticks, and until it is down; for so many nodes."""
    timeout = (3000 + 650 * max(0, count - 2)) // int(options.get("knet_pong_count", 2))
    ticks = math.ceil(int(options.get("knet_ping_interval", timeout // 2)) / 200)
    return 200 * ticks, int(options.get("knet_ping_timeout", timeout))


def read_return_s(options):
    """Seconds for which a link counts pongs before it is connected; 0 for the default count."""
    pongs = int(options.get("knet_pong_count", 2))
    return (pongs + 1) * read_ping_timers(options, 2)[0] / 1000 if pongs > 2 else 0


@functools.lru_cache
def read_accepted_version(text):
    """The version of a file; None of one that corosync refuses."""
    try:
        return read(text)[0]
    except Unreadable:
        return None


def file_facts(text):
    """Facts of a file; None of one that is not there."""
    return None if text is None else dict(_describe_file(text))


@functools.lru_cache
def _describe_file(text):
    return {
        "version": read_accepted_version(text),
        "sha256": hashlib.sha256(text.encode("latin-1")).hexdigest(),
        "text": text,
    }


class Daemon:
    """One node: its local file, its copy of the cluster file, and what its corosync runs."""

    def __init__(self, name, number, text):
        self.name, self.number, self.nodeid = name, number, nodeid(number)
        self.cluster = text
        self.mounted = True  # /etc/pve
        self.has_bare_entries = False  # in the unmounted /etc/pve, so that pmxcfs cannot start
        self.local_mode = False  # pmxcfs -l
        self.starts_before_pmxcfs = None  # a pmxcfs that has never reached Corosync knows no cluster
        self.hung = self.full = False  # its /etc/pve, its disk
        self.off = False  # without power; a minion can be silent without that
        self.boot, self.booted = "a", -UPTIME_S  # which boot, and since when
        self.ha = {}  # what else it reports of that
        self.next_boot = {}  # what is wrong with the files and units of the next one
        self.routes = []  # of packets to the other nodes, where these are told
        self.hosts = self.published = None  # the nodes' names in /etc/hosts, the own one's in .members
        self.missed = {}  # peer -> its old address in .members, for a missed broadcast; replaced as a whole
        self.loses_broadcasts = 0  # how many more addresses of peers do not reach it, even with quorum
        self.lost = frozenset()  # the peers whose last broadcast was lost in that way
        self.ignores_address = False  # its pmxcfs accepts a new address, and does nothing
        self.disk = {}  # other files, ``{path: bytes}``; replaced as a whole, since copies share it
        self.etc_pve, self.etc_pve_version = (
            {},
            0,
        )  # its copy of the other files there
        self.unit = "inactive"  # what systemd says while corosync does not run; "active" of one that hangs
        self.key = "0" * 64  # the digest of the cluster's key on its disk
        self.qdevice = NO_QDEVICE  # its service; replaced as a whole
        self.starts = 0
        self.start(text)
        self.met = frozenset(self.votes)  # its members since its start, once there were others

    def wipe(self):
        """As an installer of Proxmox VE leaves it: in no cluster."""
        self.runs, self.key, self.local, self.cluster, self.hosts = False, None, None, None, {}
        self.qdevice = NO_QDEVICE

    def start(self, text):
        """Start corosync with a file."""
        self.local, self.text, self.crypt = text, text, self.key
        self.version, self.links, self.options = read(text)
        self.votes, self.needs = votes_of(text)
        self.expected = None  # by pvecm expected
        self.first_key = self.key
        self.ports = {n: port(n, self.options) for n in self.links}
        self.cluster_name = name_of(text)
        self.runs, self.refused = True, False
        self.met = frozenset()
        self.has_quit = False  # by itself, on an old file
        self.has_stale_qdevice = False  # a service has ended without unregistering
        self.starts += 1

    def stop_qdevice(self):
        self.qdevice = self.qdevice | {"active": False, "arbiter": "", "tie_breaker": ""}

    def list_sockets(self):
        """``(address, port)`` of each link that it runs."""
        return [(ends.get(self.name), self.ports[n]) for n, ends in self.links.items() if self.runs]

    def transport(self, number):
        """Transport of one link."""
        return self.options.get(number, {}).get("knet_transport", "udp")

    def priority(self, number):
        """Of links with the same one, knet sends on the lowest number."""
        return int(self.options.get(number, {}).get("knet_link_priority", 1)) or 1

    def ping_timers(self):
        """``{link: (interval, timeout)}`` that it runs."""
        return {n: read_ping_timers(self.options.get(n, {}), len(self.votes)) for n in self.links}

    def runs_its_file(self):
        """Whether its file has the version, the name and the transport that it runs."""
        if not self.local or file_facts(self.local)["version"] != self.version:
            return False
        return self.local == self.text or AT_START.findall(self.local) == AT_START.findall(self.text)

    def reload(self):
        """Take the local file, or refuse it as a whole."""
        try:
            version, links, options = read(self.local)
        except Unreadable:
            self.refused = True
            return
        if self.key is None:
            self.refused = True
            return
        for number in links.keys() & self.links.keys():
            stay = links[number].items() | self.links[number].items()  # nodes may come and go
            moved = len(stay) > len(links[number].keys() | self.links[number].keys())
            if moved or options.get(number, {}).get("knet_transport", "udp") != self.transport(number):
                self.refused = True
                return
        self.ports = {n: self.ports[n] if n in self.links else port(n, options) for n in links}
        self.version, self.links, self.options, self.refused = version, links, options, False
        self.votes, self.needs = votes_of(self.local)
        self.expected = None
        self.crypt = self.key
        if self.qdevice["active"] and "\n  device {" not in self.local:
            self.stop_qdevice()
            self.has_stale_qdevice = True
        if AT_START.findall(self.text) == AT_START.findall(self.local):
            self.text = self.local
        else:
            kept = "totem {\n" + "".join(AT_START.findall(self.text))
            self.text = AT_START.sub("", self.local).replace("totem {\n", kept)
