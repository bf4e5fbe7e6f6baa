"""The QDevice of a simulated cluster: its votes, its service on each node, and the arbiters.

A daemon expects the device's vote while it runs the section, whether or not the vote is cast. So one node
with a device needs both votes (corosync, exec/votequorum.c: ``get_total_votes``, ``recalculate_quorum``).
Measured on 3.1.9: a service that runs when its section goes ends, and stays registered without votes; the
algorithm ffsplit gives no vote to less than half of the nodes.
"""

import dataclasses
import re

from pve_corosync import conf

from tests.support.simulator.simulated_daemon import count_section_votes

PORT = 5403
PEM = "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----"
#: the base64 of a signing request, and of a certificate.
BLOB = "QQ=="
#: how ``corosync-qnetd-tool -l`` begins each client (corosync-qdevice, qnetd-ipc-cmd.c).
CLIENT = "    Node ID {0}:\n        Client address:\t\t::ffff:192.0.2.{0}:50038\n"
TLS = "TLS:\t\t\t\t{} (client certificate required)\n"
SECTION = """  device {
    model: net
    net {
      algorithm: ffsplit
      host: 203.0.113.9
    }
    votes: 1
  }
"""
#: as ``pvecm qdevice setup`` writes it for an odd number of nodes.
LMS_SECTION = SECTION.replace("ffsplit", "lms").replace("    votes: 1\n", "")


@dataclasses.dataclass
class Arbiter:
    """A machine with a Salt minion, on which corosync-qnetd can run."""

    minion: str
    is_up: bool = True
    authority: str = ""  #: its CA certificate, which the package makes
    installations: int = 0
    is_running: bool = True  #: corosync-qnetd
    is_filtered: bool = False  #: its port
    clients: str = ""  #: what ``corosync-qnetd-tool -l`` prints of another cluster
    drop_in: str = ""  #: for the daemon's unit
    tls: str = "Supported"  #: as ``corosync-qnetd-tool -s`` names the setting of the running daemon

    @property
    def is_serving(self):
        return self.is_up and self.is_running and not self.is_filtered and bool(self.authority)

    def install(self):
        self.installations += 1
        self.tls = "Required" if " -s req " in self.drop_in else "Supported"
        self.authority = PEM.format(f"{self.minion}{self.installations}")

    def reinstall(self):
        """Install the operating system anew: the package and its CA are gone."""
        self.authority = self.drop_in = ""

    def respond(self, function, kwarg, nodeids=()):
        """Return the return event of one of Salt's own functions. :param nodeids: of its clients."""
        if function == "pkg.install":
            self.install()
        if function == "file.write":
            self.drop_in = "\n".join(kwarg["args"])
        program = kwarg.get("cmd", [""])[0]
        clients = self.clients + "".join(map(CLIENT.format, nodeids))
        if kwarg.get("cmd") == ["corosync-qnetd-tool", "-s"]:
            clients = TLS.format(self.tls)
        output = {"certutil": self.authority, "corosync-qnetd-tool": clients}.get(program, "")
        error = "Can't connect to QNetd socket" * (program == "corosync-qnetd-tool" and not self.is_running)
        values = {
            "cmd.has_exec": bool(self.authority),
            "cmd.run_all": {"retcode": 3 if error else 0, "stdout": output, "stderr": error},
        }
        return {"return": values.get(function, BLOB), "retcode": 0, "success": True}


class DeviceVotes:
    """A part of ``Sim``."""

    #: ``{address: Arbiter}``
    arbiters: dict = {}

    def add_arbiter(self, host, minion):
        """Add a machine without the package; return the pillar's ``device`` for it."""
        self.arbiters = self.arbiters | {host: Arbiter(minion)}
        return {"host": host, "minion": minion}

    def add_qdevice(self, state="votes", section=SECTION):
        """Add a QDevice that "votes", whose arbiter is "mute", or whose daemons are "stopped"."""
        host = re.search(r"host: (\S+)", section)[1]
        self.add_arbiter(host, "arbiter")
        arbiter = self.arbiters[host]
        arbiter.install()
        arbiter.is_up = state != "mute"
        for daemon in self.daemons.values():
            daemon.cluster = daemon.local.replace("quorum {\n", "quorum {\n" + section)
            daemon.start(daemon.cluster)
            daemon.runs = not daemon.off
            certificate = {"authority": arbiter.authority, "cluster": daemon.cluster_name, "store": True}
            daemon.qdevice = daemon.qdevice | certificate | {"installed": True, "enabled": True}
            if state != "stopped":
                self.start_qdevice(daemon.name)

    def start_qdevice(self, name):
        """Start the service, which reads its settings once. Without the section or a certificate it ends."""
        daemon = self.daemons[name]
        self.stop_qdevice(name)
        if daemon.runs and count_section_votes(daemon.text) and daemon.qdevice["cluster"]:
            file = conf.parse(daemon.text)
            host = file.get("quorum.device.net.host")
            tie_breaker = file.get("quorum.device.net.tie_breaker") or "lowest"
            daemon.qdevice = daemon.qdevice | {"active": True, "arbiter": host, "tie_breaker": tie_breaker}

    def stop_qdevice(self, name):
        daemon = self.daemons[name]
        daemon.stop_qdevice()

    def is_registered(self, name):
        daemon = self.daemons[name]
        return daemon.qdevice["active"] and daemon.runs and bool(count_section_votes(daemon.text))

    def is_served(self, name):
        """Whether a node is a client of its arbiter."""
        service = self.daemons[name].qdevice
        arbiter = self.arbiters.get(service["arbiter"])
        if not arbiter or not self.is_registered(name):
            return False
        return arbiter.is_serving and arbiter.authority == service["authority"]

    def list_clients(self, arbiter):
        """Return the nodeids of the nodes that are connected to an arbiter."""
        served = [daemon for name, daemon in self.daemons.items() if self.is_served(name)]
        return [daemon.nodeid for daemon in served if self.arbiters[daemon.qdevice["arbiter"]] is arbiter]

    def count_device_votes(self, group):
        """The arbiter votes for the largest group of its clients; of equal ones for the lowest nodeid."""
        if not any(map(self.is_served, group)):
            return 0
        daemon = self.daemons[group[0]]
        if "algorithm: lms" not in daemon.text and 2 * len(group) < len(daemon.votes):
            return 0
        served = [other for other in self.partitions() if any(map(self.is_served, other))]
        winner = max(served, key=self._rank_for_arbiter)
        return count_section_votes(daemon.text) if group == winner else 0

    def _rank_for_arbiter(self, group):
        daemons = [self.daemons[name] for name in group]
        is_preferred = any(daemon.qdevice["tie_breaker"] == str(daemon.nodeid) for daemon in daemons)
        return len(group), is_preferred, -min(daemon.nodeid for daemon in daemons)

    def show_qdevice(self, name, group, facts):
        """Add the device to the facts of a node."""
        daemon, quorum = self.daemons[name], facts["quorum"]
        if count_section_votes(daemon.local or "") and not daemon.qdevice["store"]:
            facts["lacks_qdevice"] = True
        if daemon.has_stale_qdevice:
            quorum["qdevice_votes"] = 0
        if not (expected := count_section_votes(daemon.text)):
            return
        quorum |= dict.fromkeys(("expected", "highest_expected"), quorum["expected"] + expected)
        votes = self.count_device_votes(group)
        quorum["total"] += votes
        quorum["qdevice_votes"] = None
        if self.is_registered(name):
            quorum["qdevice_votes"] = votes if self.is_served(name) else 0
            quorum["flags"].append("Qdevice")
        if quorum["qdevice_votes"] == 0:
            facts["reaches_arbiter"] = self.is_served(name)


class DeviceFunctions:
    """The functions of nodes that ``corosync.device`` calls; a part of the nodes of a ``Scenario``."""

    def _update_qdevice(self, name, **changes):
        daemon = self.sim.daemons[name]
        daemon.qdevice = daemon.qdevice | changes
        return self.corosync_device(name)

    def network_connect(self, name, host, port, timeout):
        if port == PORT and host in self.sim.arbiters:
            return {"result": self.sim.arbiters[host].is_serving, "comment": ""}
        return super().network_connect(name, host, port, timeout)

    def pkg_install(self, name, pkgs, refresh):
        self._update_qdevice(name, installed=True)
        return {package: {"old": "", "new": "3.0.3"} for package in pkgs}

    def corosync_device(self, name):
        return dict(self.sim.daemons[name].qdevice)

    def corosync_device_request(self, name, authority, cluster):
        self._update_qdevice(name, authority=authority, cluster="", store=True)
        return {"request": BLOB}

    def corosync_device_certificate(self, name, certificate, cluster):
        self._update_qdevice(name, cluster=cluster)
        return {"cluster": cluster}

    def corosync_device_start(self, name):
        self.sim.start_qdevice(name)
        self.sim.daemons[name].has_stale_qdevice = False
        return self._update_qdevice(name, enabled=True)

    def corosync_device_stop(self, name):
        self.sim.stop_qdevice(name)
        return self._update_qdevice(name, enabled=False)

    def corosync_device_forget(self, name):
        if self.sim.daemons[name].qdevice["active"]:
            return "corosync-qdevice runs: first corosync.device_stop"
        self.sim.daemons[name].has_stale_qdevice = False
        return self._update_qdevice(name, authority="", cluster="", store=False)
