"""A member writes the host.fw of a node that is about to join."""

import pytest
from salt.exceptions import SaltInvocationError

from tests.support.fakes.firewall_node import build_node

pytestmark = pytest.mark.slow

MASTER = {"masters": ["192.0.2.10"], "ports": [4505]}


@pytest.fixture
def member(tmp_path, monkeypatch):
    with build_node(tmp_path, monkeypatch) as world:
        yield world


@pytest.mark.parametrize("has_guest", [False, True])
def test_the_folder_goes_with_the_rules_unless_it_has_more(member, has_guest):
    admit = member.salt["pve_firewall.admit_masters"]
    folder = member.pve / "nodes/pve4"
    if has_guest:
        member.file("etc/pve/nodes/pve4/qemu-server/100.conf", "memory: 64\n")
    assert admit("pve4", **MASTER)["changed"] and not admit("pve4", **MASTER)["changed"]
    assert "-source 192.0.2.10 " in (folder / "host.fw").read_text()
    assert admit("pve4", [], [])["changed"] and not (folder / "host.fw").exists()
    assert folder.exists() == (folder / "qemu-server/100.conf").exists() == has_guest


def test_a_bad_value_writes_nothing(member):
    for wrong in (
        {"node": "../priv"},
        {"masters": ["0.0.0.0/0"]},
        {"masters": ["salt"]},
        {"ports": ["1 -x"]},
    ):
        with pytest.raises(SaltInvocationError):
            member.salt["pve_firewall.admit_masters"](**{"node": "pve4"} | MASTER | wrong)
    assert not [*member.pve.rglob("host.fw")]
