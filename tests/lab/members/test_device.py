"""A third vote: who keeps quorum when the vRack, a node or the arbiter dies; how it comes and goes."""

import pytest

from lab.cluster import wait_for
from lab.seed import MASTER
from tests.lab.support import arbiter
from tests.lab.support.links import healthy
from tests.lab.support.phases import flat, heal, orchestrate, run
from tests.lab.support.seen import QuorumMonitor

pytestmark = pytest.mark.nightly

#: two types of message, and two error codes (corosync-qdevice, msg.h and tlv.h).
INIT_REPLY, SERVER_ERROR = 4, 5
NO_ERROR, TLS_REQUIRED = 0, 3
#: registers as a node with ``tls: off`` does: PREINIT with a cluster's name, and then INIT with a nodeid, an
#: algorithm, a heartbeat, a ring ID and a tie breaker.
PLAIN_CLIENT = f"""
import socket, struct
def option(kind, form, *values):
    return struct.pack("!HH" + form, kind, struct.calcsize("!" + form), *values)
init = option(9, "I", 1) + option(11, "H", 1) + option(12, "I", 8000)
init += option(13, "IQ", 1, 1) + option(21, "BI", 1, 0)
with socket.create_connection(("{arbiter.DEVICE["host"]}", 5403), 10) as connection:
    for kind, options in ((0, option(1, "4s", b"test")), (3, init)):
        connection.sendall(struct.pack("!HI", kind, len(options)) + options)
        kind, length = struct.unpack("!HI", connection.recv(6, socket.MSG_WAITALL))
        answer = connection.recv(length, socket.MSG_WAITALL)
print(kind, struct.unpack_from("!HHH", answer)[2])
"""


@pytest.fixture
def cluster(lab):
    """Two nodes, and an arbiter that the pillar names; no device is set up yet."""
    with arbiter.there(lab) as prepared:
        yield prepared


@pytest.fixture
def device(cluster):
    """Two nodes with the vote of an arbiter."""
    code, report = run(cluster, "corosync.device")
    assert (code, report["result"]) == (0, "done"), report
    return cluster


def expect(lab, *quorate):
    """Wait until these nodes have quorum and a writable /etc/pve, and the others have none."""
    wait_for(
        lambda: [node for node in lab.nodes if lab.quorate(node)] == list(quorate), 60, what=f"{quorate}"
    )
    for node in quorate:
        wait_for(lambda node=node: lab.writable(node), 30, what=f"/etc/pve of {node}")


def answer_without_tls(lab):
    """Return the type of the arbiter's answer to a client without TLS, and its first option."""
    return tuple(map(int, lab.exec("pve1", ["python3", "-c", PLAIN_CLIENT], check=True).stdout.split()))


def test_with_an_arbiter_one_node_keeps_quorum_when_the_vrack_dies(cluster):
    assert answer_without_tls(cluster) == (INIT_REPLY, NO_ERROR), "as the package installs it"
    with arbiter.offering_qnetd(cluster), QuorumMonitor(cluster) as seen:
        code, said = orchestrate(cluster, "device")
    assert code == 0 and "3 of 3 votes" in said and seen.lost == [], said
    assert answer_without_tls(cluster) == (SERVER_ERROR, TLS_REQUIRED)
    code, said = orchestrate(cluster, "device")
    assert code == 0 and "Succeeded: 1 Failed: 0" in said, said
    cluster.cut("vrack")
    expect(cluster, min(cluster.nodes, key=cluster.naming.nodeid))
    code, report = run(cluster, "corosync.status")
    assert "qdevice-mute" not in [item["code"] for item in report["findings"]], report


@pytest.mark.weekly
def test_an_offline_arbiter_is_named_and_a_cut_then_costs_quorum(device):
    device.exec(MASTER, ["systemctl", "stop", "corosync-qnetd"], check=True)
    wait_for(
        lambda: "arbiter" in run(device, "corosync.status")[1]["verdict"]["text"], 60, every=2, what="status"
    )
    verdict = run(device, "corosync.status")[1]["verdict"]
    assert verdict["command"] == "salt arbiter service.status corosync-qnetd", verdict
    healthy(device)
    device.cut("vrack")
    expect(device)
    code, said = orchestrate(device, "failover")
    assert code == 0 and "checks passed" in said, said
    healthy(device)


@pytest.mark.weekly
def test_of_two_nodes_the_one_that_is_left_keeps_quorum(device):
    device.crash("pve1")
    wait_for(lambda: device.quorate("pve2") and device.writable("pve2"), 40, what="pve2 to go on")
    device.boot("pve1")
    expect(device, "pve1", "pve2")


@pytest.mark.weekly
def test_a_qdevice_is_changed_restored_and_removed_without_a_loss_of_quorum(device):
    with QuorumMonitor(device) as seen:
        arbiter.wanted(device, arbiter.DEVICE | {"prefer": "pve1"})
        assert run(device, "corosync.device")[1]["result"] == "done"
        device.exec("pve2", ["systemctl", "disable", "--now", "corosync-qdevice"], check=True)
        done = device.salt("pve2", "state.apply", "corosync.device", timeout=120)
        assert "Failed:    0" in done.stdout, done.stdout
        call = ("corosync.device", "test=True")
        wait_for(lambda: "nothing to do" in run(device, *call)[1]["summary"], 40, what="pve2 to be served")
    assert seen.lost == []
    device.cut("vrack")
    expect(device, "pve1")  # pve2 has the lower node id
    heal(device)
    expect(device, "pve1", "pve2")
    arbiter.wanted(device, False)
    with QuorumMonitor(device) as seen:
        code, report = run(device, "corosync.device")
    assert (code, report["result"], seen.lost) == (0, "done", []), report
    text = device.read("pve1", "/etc/pve/corosync.conf")
    assert "device" not in text and "Qdevice" not in flat(device.exec("pve1", ["corosync-quorumtool"]).stdout)
