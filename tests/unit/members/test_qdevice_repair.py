"""A quorum device from ``pvecm qdevice setup`` that a reinstalled node lacks."""

import pytest
from pve_corosync.diagnosis.status import build_status
from pve_corosync.members.join import check_join
from pve_corosync.pillar.config import ParsedPillar, load_config

from tests.support.simulator.device_cluster import DEVICE, HOST, NOTHING, carry_out, cluster
from tests.support.simulator.simulation import address

PROXMOX = (
    f"apt install corosync-qdevice; then on pve2: ssh-copy-id -i /root/.ssh/id_rsa root@{HOST}"
    f" && ssh -o BatchMode=yes root@{HOST} corosync-qnetd-tool -s"
    f" && pvecm qdevice remove && pvecm qdevice setup {HOST}"
)


def reinstall(device=DEVICE, **options):
    backend = cluster(device, **options)
    backend.network_connect = lambda name, host, port, timeout: {"result": True}
    assert carry_out(backend)["result"] == "done"
    backend.nodes["pve2"] = dict(NOTHING)
    return backend


def load(backend, device):
    given = {key: value for key, value in backend.request.config.raw_pillar.items() if key != "device"}
    return load_config(given | ({"device": device} if device else {}))


@pytest.mark.parametrize("device", [DEVICE, {"host": HOST}, None])
def test_status_names_a_command_that_works_without_the_package(device):
    backend = reinstall()
    observed = backend.gather()[0]
    node = observed.node("pve2")
    node = node.with_facts(lacks_qdevice=True, quorum=node.quorum | {"expected": 3, "total": 2})
    pillar = ParsedPillar(load(backend, device), [])
    verdict = build_status("prod", pillar, observed.with_nodes(node), [])["verdict"]
    assert verdict["kind"] == "qdevice"
    if device is DEVICE:
        assert verdict["command"] == "salt-run corosync.device"
    else:
        assert not verdict["command"] and PROXMOX in " ".join(verdict["also"])


def test_without_a_minion_on_the_arbiter_both_commands_name_proxmoxs_own():
    backend = reinstall()
    layout = load(backend, {"host": HOST}).get_layout(None)
    findings = check_join(layout, "pve2", backend.gather()[0], {"reasons": []})
    findings += carry_out(backend, {"host": HOST})["findings"]
    assert [item["code"] for item in findings if PROXMOX in item["remedy"]] == [
        "rebuild-qdevice",
        "device-refused",
    ]


def test_an_arbiter_on_the_network_of_the_links_is_repaired_without_force():
    backend = reinstall(DEVICE | {"host": address("vrack", 99)}, force=["device-network"])
    backend.request = cluster(backend.request.config.raw_pillar["device"]).request
    report = carry_out(backend)
    assert report["result"] == "done" and backend.nodes["pve2"]["active"]
    assert [(item["code"], item["severity"]) for item in report["findings"]] == [
        ("device-network", "warning")
    ]
