"""The commands of a remedy that sets a QDevice up by hand, as pve-cluster's CLI/pvecm.pm carries them out."""

import re

from pve_corosync import conf
from pve_corosync.plan.plan import Step

from tests.support.remedies.readings import NODE
from tests.support.simulator.simulated_qdevice import LMS_SECTION, SECTION

COMMANDS = re.compile(r"(?:apt install|pvecm qdevice) [^;&]+")


def follow_manual_setup(premises, remedy):
    """Type the commands of apt and pvecm; one that would fail raises AssertionError."""
    sim = premises.sim
    for match in COMMANDS.finditer(remedy):
        words = match[0].split()[1:]
        if words == ["install", "corosync-qnetd"]:
            premises.arbiter.install()
        elif words == ["install", "corosync-qdevice"]:
            for name in NODE.findall(remedy[: match.start()].rpartition(";")[2]):
                premises.world.nodes.pkg_install(name, words[1:], refresh=False)
        elif words == ["qdevice", "remove"]:
            _remove(sim)
        else:
            assert words[:2] == ["qdevice", "setup"], match[0]
            _set_up(sim, *words[2:])


def _read_file(sim):
    assert sim.partitions() == [[*sim.daemons]], "All nodes must be online!"
    assert all(daemon.qdevice["installed"] for daemon in sim.daemons.values()), "command not found"
    return conf.parse(sim.daemons["pve1"].cluster)


def _write_file(sim, file):
    file.set_version(file.version + 1)
    sim.take(Step("cluster", file.version, file.text, ""))


def _remove(sim):
    file = _read_file(sim)
    assert "device {" in file.text, "No QDevice configured!"
    file.remove("quorum.device")
    _write_file(sim, file)
    for name, daemon in sim.daemons.items():
        sim.stop_qdevice(name)
        daemon.qdevice = daemon.qdevice | {"enabled": False, "store": False, "authority": "", "cluster": ""}


def _set_up(sim, host, option=""):
    file = _read_file(sim)
    is_odd = len(sim.daemons) % 2
    assert "device {" not in file.text, "QDevice already configured!"
    assert option == "--force" or not is_odd, "Clusters with an odd node count are not officially supported!"
    assert sim.arbiters[host].is_serving, "corosync-qnetd-certutil: command not found"
    section = re.sub(r"host: \S+", f"host: {host}\n      tls: on", LMS_SECTION if is_odd else SECTION)
    _write_file(sim, conf.parse(file.text.replace("quorum {\n", "quorum {\n" + section)))
    for name, daemon in sim.daemons.items():
        certificate = {"authority": sim.arbiters[host].authority, "cluster": daemon.cluster_name}
        daemon.qdevice = daemon.qdevice | certificate | {"store": True, "enabled": True}
        daemon.has_stale_qdevice = False
        sim.start_qdevice(name)
