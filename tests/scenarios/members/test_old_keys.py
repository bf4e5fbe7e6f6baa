"""Root's key of a removed node opens no other node, and no member loses its own."""

import pytest

pytestmark = pytest.mark.slow

OLD = "SHA256:old"


def remove(world, options=""):
    world.power_off("pve3")
    world.settle()
    (report,) = world.type(f"salt-run corosync.remove pve3 {options}")
    assert report["retcode"] == 0
    return [item["code"] for item in report["findings"] if "key" in item["code"]]


def test_the_removal_revokes_the_key_and_its_preview_does_not(design_world):
    world = design_world("guide/3/generated")
    assert (remove(world, "test=True"), world.nodes.revoked) == ([], ())
    assert (remove(world), world.nodes.revoked) == (["old-key-revoked"], (OLD,))
    assert (remove(world), world.nodes.revoked) == ([], (OLD,))


@pytest.mark.parametrize("answer", [[OLD], [], "Permission denied"], ids=["clone", "no key", "error"])
def test_a_key_stays_if_another_member_may_use_it(design_world, answer):
    world = design_world("guide/3/generated")
    world.nodes.pvecm_own_keys = lambda name: answer if name == "pve2" else [f"SHA256:{name}"]
    assert (remove(world), world.nodes.revoked) == (["rebuild-old-key"], ())


def test_a_key_stays_until_every_member_has_answered(design_world):
    world = design_world("guide/5/generated")
    world.power_off("pve5")
    world.pillar["skip"] = ["pve5"]
    assert (remove(world), world.nodes.revoked) == (["rebuild-old-key"], ())
