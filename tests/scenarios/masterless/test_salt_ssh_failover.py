"""A failover over salt-ssh runs on all nodes at once, and one of them finishes first."""

from pve_corosync import render
from pve_corosync.adapters import salt_module

from tests.support.incidents.world import open_plain_world


def test_the_first_node_shows_no_failure_for_the_names_of_the_others(monkeypatch):
    monkeypatch.setattr(salt_module, "over_ssh", lambda: True)
    with open_plain_world(dead={"vrack"}) as world:
        command = "salt-call corosync.apply degraded degraded=True"
        _waiting, first, last = world.type(command, ["pve1", "pve2", "pve1"])
    for report in (first, last):
        assert report["retcode"] == 0 and "FAIL" not in "\n".join(render.format_report(report))
        assert "alone-to-follow" not in [item["code"] for item in report["findings"]]
    assert [(item["item"], item["unknown"]) for item in first["checklist"] if not item["ok"]] == [
        ("primary on pve2", True)
    ]
    assert all(item["ok"] for item in last["checklist"])
