"""A quorum device comes, changes and goes: what is refused, what is done in which order, what is read."""

import base64

import pytest
import simulation
from clusters import as_cluster
from pve_corosync import conf
from pve_corosync.members.device import device as set_up
from pve_corosync.messages import format_message
from pve_corosync.run.apply import apply
from pve_corosync.run.request import Request
from simulated_cluster import SimulatedCluster, pillar

HOST = "192.0.2.7"
NODES = ["pve1", "pve2"]
DEVICE = {"host": HOST, "minion": "arbiter"}
PEM = "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----"
NOTHING = {
    "installed": False,
    "active": False,
    "enabled": False,
    "authority": "",
    "cluster": "",
    "arbiter": "",
    "tie_breaker": "",
    "store": False,
}


class Cluster(SimulatedCluster):
    """Nodes of the model with the service of a device, and an arbiter's machine; ``did`` has what is done."""

    def __init__(self, request, sim):
        super().__init__(request, sim)
        self.nodes = {name: dict(NOTHING) for name in sim.daemons}
        self.arbiter = {"installed": False, "alive": True, "listed": "", "authority": PEM.format("one")}
        self.filtered, self.did, self.signed = set(), [], None

    def section(self, name):
        return conf.parse(self.sim.daemons[name].local).get("quorum.device.net.host")

    def gather(self):
        observed, findings = super().gather()[0].to_dict(), []
        for name, row in observed["nodes"].items():
            if not self.nodes[name]["active"]:
                row["quorum"]["qdevice_votes"] = None
                continue
            votes = int(self.arbiter["alive"] and bool(self.section(name)))
            row["quorum"] |= {"qdevice_votes": votes, "total": len(self.nodes) + votes}
            row["quorum"]["expected"] = len(self.nodes) + 1
        return as_cluster(observed), findings

    def ask(self, nodes, function, kwarg, wait, heard=None, grace=None):
        if function not in ("corosync.device", "corosync.stage", "corosync.finish", "network.connect"):
            self.did.append((function.partition(".")[2], *nodes))
        return super().ask(nodes, function, kwarg, wait, heard, grace)

    def network_connect(self, name, host, port, timeout):
        assert (host, port) == (HOST, 5403)
        return {"result": name not in self.filtered, "comment": ""}

    def pkg_install(self, name, pkgs, refresh):
        self.nodes[name]["installed"] = True
        return {"corosync-qdevice": {"old": "", "new": "3.0.3"}}

    def corosync_device(self, name):
        return dict(self.nodes[name])

    def corosync_device_request(self, name, authority, cluster):
        assert self.nodes[name]["installed"]
        self.nodes[name] |= {"authority": authority, "cluster": "", "store": True}
        return {"request": base64.b64encode(name.encode()).decode()}

    def corosync_device_certificate(self, name, certificate, cluster):
        assert base64.b64decode(certificate).decode() == f"{name} signed"
        self.nodes[name]["cluster"] = cluster
        return {"cluster": cluster}

    def corosync_device_start(self, name):
        """One that starts without the section ends, and is failed after some tries (measured)."""
        document = conf.parse(self.sim.daemons[name].local)
        assert self.section(name) and self.nodes[name]["cluster"]
        tie = document.get("quorum.device.net.tie_breaker") or "lowest"
        self.nodes[name].update(active=True, enabled=True, arbiter=self.section(name), tie_breaker=tie)
        return self.corosync_device(name)

    def corosync_device_stop(self, name):
        """One that lives when its section goes leaves its registration behind (measured)."""
        assert self.section(name)
        self.nodes[name] |= {"active": False, "enabled": False, "arbiter": "", "tie_breaker": ""}
        return self.corosync_device(name)

    def corosync_device_forget(self, name):
        assert not self.section(name)
        self.nodes[name] |= {"authority": "", "cluster": "", "store": False}
        return self.corosync_device(name)

    def elsewhere(self, minion, function, kwarg, wait):
        assert minion == "arbiter"
        value = getattr(self, "_there_" + function.partition(".")[2])(**kwarg)
        return {"return": value, "retcode": 0, "success": True}

    def _there_has_exec(self, cmd):
        return self.arbiter["installed"]

    def _there_install(self, pkgs, refresh):
        self.did.append(("install", "arbiter"))
        self.arbiter["installed"] = True
        return {}

    def _there_run_all(self, cmd, python_shell, ignore_retcode):
        assert isinstance(cmd, list) and python_shell is False and self.arbiter["installed"]
        said = ""
        if cmd[0] == "certutil":
            said = self.arbiter["authority"]
        elif cmd[0] == "corosync-qnetd-tool":
            said = self.arbiter["listed"]
        else:
            self.signed += b" signed"
        return {"retcode": 0, "stdout": said, "stderr": ""}

    def _there_base64_decodefile(self, instr, outfile):
        self.signed = base64.b64decode(instr)
        return True

    def _there_base64_encodefile(self, fname):
        return base64.encodebytes(self.signed).decode()

    def _there_remove(self, path):
        return True


def cluster(device=DEVICE, nodes=("pve1", "pve2"), **more):
    given = pillar(nodes) | ({} if device is None else {"device": device})
    return Cluster(Request(given, **more), simulation.Sim({0: "vrack"}, nodes))


def carry_out(ports, device=..., test=False):
    """Run with the pillar as it is, or with another device in it."""
    if device is not ...:
        ports.request = Request(ports.request.pillar | {"device": device})
    ports.kept, ports.did = {}, []
    request = Request(ports.request.pillar, force=ports.request.force)
    return set_up(request, ports, test=test)


def codes(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def text(ports):
    """The file of all nodes, without the precision that a change adds."""
    (found,) = {daemon.local for daemon in ports.sim.daemons.values()}
    return found.replace("    knet_ping_precision: 64\n", "")


def test_a_device_comes_in_the_order_that_loses_no_quorum_and_again_does_nothing():
    ports = cluster()
    told = carry_out(ports, test=True)
    assert told["result"] == "test" and ports.did == []
    assert told["summary"].split("; ") == [
        format_message("install/on", package="corosync-qnetd", node="arbiter"),
        format_message("device-certificates", nodes=NODES),
        format_message("step/device"),
        format_message("device-start/on", service="corosync-qdevice", nodes=NODES),
    ]
    report = carry_out(ports)
    assert (report["result"], report["retcode"]) == ("done", 0), report
    state = format_message("device-votes", cluster="prod", host=HOST)
    votes = format_message("votes-of", total=3, expected=3)
    assert report["summary"] == format_message("device-done", state=state, votes=votes)
    assert [row[0] for row in ports.did] == [
        "install",
        "install",
        *("device_request", "device_certificate") * 2,
        "step",
        "device_start",
    ]
    document = conf.parse(text(ports))
    assert document.get("quorum.device.net.tls") == "required"
    assert document.get("quorum.device.net.tie_breaker") is None
    before = text(ports)
    report = carry_out(ports)
    assert (report["result"], ports.did, text(ports)) == ("already", [], before), report
    same = format_message("device-same", state=format_message("device-there", cluster="prod"))
    assert carry_out(ports, test=True)["summary"] == same


def test_a_device_that_changes_is_read_again_by_its_service():
    ports = cluster()
    carry_out(ports)
    assert carry_out(ports, DEVICE | {"prefer": "pve2"})["result"] == "done"
    assert ports.did == [("step", "pve1", "pve2"), ("device_start", "pve1", "pve2")]
    assert ports.nodes["pve1"]["tie_breaker"] == "2"
    ports.arbiter["authority"] = PEM.format("another")  # reinstalled
    assert carry_out(ports)["result"] == "done"
    assert [row[0] for row in ports.did] == [*("device_request", "device_certificate") * 2, "device_start"]


@pytest.mark.parametrize("lost", ["service", "all"])
def test_a_node_that_lost_its_part_takes_part_again(lost):
    ports = cluster()
    carry_out(ports)
    ports.nodes["pve2"] = dict(NOTHING) if lost == "all" else ports.nodes["pve2"] | {"active": False}
    assert carry_out(ports)["result"] == "done"
    assert {row[1:] for row in ports.did} == {("pve2",)}
    assert ports.did[-1] == ("device_start", "pve2")


def test_a_device_goes_in_the_order_that_leaves_nothing():
    ports = cluster()
    first = text(ports)
    carry_out(ports)
    assert carry_out(ports, False, test=True)["summary"].split("; ") == [
        format_message("device-stop/on", service="corosync-qdevice", nodes=NODES),
        format_message("step/no-device"),
        format_message("device-forget/on", nodes=NODES),
    ]
    report = carry_out(ports)
    state, votes = (
        format_message("device-gone", cluster="prod"),
        format_message("votes-of", total=2, expected=2),
    )
    assert (report["result"], report["summary"]) == (
        "done",
        format_message("device-done", state=state, votes=votes),
    )
    assert [row[0] for row in ports.did] == ["device_stop", "step", "device_forget"]
    assert text(ports).replace("config_version: 7", "config_version: 5") == first
    assert carry_out(ports)["result"] == "already" and ports.did == []


def test_an_arbiter_that_gives_no_vote_fails_the_run_with_where_to_look():
    ports = cluster()
    ports.arbiter["alive"] = False
    report = carry_out(ports)
    assert (report["result"], codes(report)) == ("failed", ["device-failed"])
    about = {"host": HOST, "nodes": NODES, "seconds": 40}
    assert report["findings"][0]["text"] == format_message("device-no-vote/after", **about)
    assert "journalctl -u corosync-qnetd" in report["findings"][0]["text"]
    ports.arbiter["alive"] = True
    assert carry_out(ports)["result"] in ("done", "already")


def odd(ports):
    return cluster(nodes=("pve1", "pve2", "pve3"))


def silent(ports):
    ports.sim.silent = ["pve2"]


def cut(ports):
    ports.sim.dead = {"vrack"}


def edited(ports, old, new):
    for daemon in ports.sim.daemons.values():
        daemon.local = daemon.cluster = daemon.local.replace(old, new)


def two_node(ports):
    edited(ports, "quorum {\n", "quorum {\n  two_node: 1\n")


def expected_votes(ports):
    """Corosync would take it in a reload, and not start again."""
    edited(ports, "quorum {\n", "quorum {\n  expected_votes: 2\n")


def votes(ports):
    edited(ports, "nodeid: 1\n    quorum_votes: 1", "nodeid: 1\n    quorum_votes: 2")


def filtered(ports):
    ports.arbiter["installed"] = True
    ports.filtered = {"pve2"}


def filtered_after_the_install(ports):
    ports.filtered = {"pve2"}


def namesake(ports):
    ports.arbiter |= {
        "installed": True,
        "listed": 'Cluster "prod":\n  Client address: ::ffff:10.0.0.9:41000\n',
    }


@pytest.mark.parametrize(
    ("breaks", "code", "data"),
    [
        (odd, "device-odd", {"nodes": 3}),
        (silent, "device-not-whole", {"nodes": ["pve2"]}),
        (cut, "device-not-whole", {"nodes": ["pve1", "pve2"]}),
        (two_node, "device-refused", {"key": "quorum.two_node"}),
        (expected_votes, "device-refused", {"key": "quorum.expected_votes"}),
        (votes, "device-refused", {}),
        (filtered, "device-arbiter", {"nodes": ["pve2"]}),
        (filtered_after_the_install, "device-arbiter", {"nodes": ["pve2"]}),
        (namesake, "device-arbiter", {"nodes": []}),
    ],
)
def test_what_cannot_work_is_refused_before_a_node_is_touched(breaks, code, data):
    ports = cluster()
    ports = breaks(ports) or ports
    before = text(ports)
    report = carry_out(ports)
    assert (report["result"], report["retcode"], codes(report)) == ("refused", 1, [code]), report
    assert [item["data"] for item in report["findings"]] == [data]
    assert set(ports.did) <= {("install", "arbiter")} and text(ports) == before


@pytest.mark.parametrize(
    ("device", "code"),
    [
        (None, "device-none"),
        ({"host": HOST}, "device-refused"),
        (DEVICE | {"host": simulation.address("vrack", 99)}, "device-network"),
    ],
)
def test_a_pillar_that_names_no_usable_arbiter_is_refused(device, code):
    ports = cluster(device)
    report = carry_out(ports)
    assert (report["result"], codes(report), ports.did) == ("refused", [code], [])


@pytest.mark.parametrize("alive", [True, False])
def test_a_dead_arbiter_does_not_fail_a_failover(alive):
    ports = cluster()
    carry_out(ports)
    ports.arbiter["alive"], ports.sim.dead, ports.kept = alive, {"vrack"}, {}
    report = apply(Request(ports.request.pillar, "degraded"), ports, jid="1")
    assert (report["result"], report["retcode"]) == ("reached", 0), report
    assert [item["code"] for item in report["findings"]].count("qdevice-mute") == (not alive)
