"""``knet_mtu`` on real daemons: a spare network that is too narrow, and a link that knet does not use."""

import json

import pytest

from lab.cluster import MASTER, Lab, wait_for
from lab.network import address
from lab.seed import MORE_PILLAR
from tests.lab.support.phases import codes, heal, run

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]


@pytest.fixture(scope="module")
def lab(lab_prefix):
    with Lab(f"{lab_prefix}-size", nodes=2, networks=3) as lab:
        yield lab


def write_pillar(lab, **keys):
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": keys}))


def apply(lab, *words):
    code, report = run(lab, "corosync.apply", *words)
    assert code == 0, report


def read_sizes(lab):
    """Return the running sizes, once each node has made a write that fills several packets."""
    script = "timeout 20 head -c 30000 /dev/zero >/etc/pve/large && corosync-cmapctl -g totem.knet_mtu"
    return {int(lab.exec(node, ["sh", "-c", script], check=True).stdout.split()[-1]) for node in lab.nodes}


def test_the_size_falls_for_a_narrow_spare_and_rises_after_the_return(lab):
    spare = {"links": {0: {"network": "third"}}, "primary": "vrack"}
    write_pillar(lab, knet_mtu=1500, layouts={"spare": spare})
    for node in lab.nodes:
        lab.exec(node, ["ip", "link", "set", "third0", "mtu", "1400"], check=True)
    apply(lab)
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.connected, lab.nodes)), 30, what="the link to go down")
    apply(lab, "spare")
    assert read_sizes(lab) == {1400}
    heal(lab)
    apply(lab, "nominal")
    assert read_sizes(lab) == {1500}


def test_the_only_link_that_knet_uses_is_not_removed(lab):
    write_pillar(lab, knet_mtu=0, layouts={"nominal": {"links": {1: {"network": "third"}}}})
    apply(lab)
    # a discovery that cannot send marks link 0, and with a fixed size none follows that would clear the mark
    route = f"unreachable {address('pve2', 'vrack')}"
    size = "corosync-cmapctl -s totem.knet_mtu u32"
    script = f"{size} 1280; ip route add {route}; {size} 0; sleep 3; {size} 1280; ip route del {route}"
    lab.exec("pve1", ["sh", "-ec", script], check=True)
    heal(lab)
    write_pillar(lab, knet_mtu=1280)
    code, report = run(lab, "corosync.apply")
    assert code == 1 and codes(report) in (["stage-failed"], ["writes-stalled"]), report
    assert "ring1_addr" in lab.read("pve1", "/etc/pve/corosync.conf") and read_sizes(lab)
