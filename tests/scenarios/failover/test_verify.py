"""A plain ``corosync.verify`` during a failover fails as it always has, and says what to verify instead."""

from pve_corosync import render

from tests.support.incidents.world import open_plain_world


def list_failover_findings(report):
    return [item for item in report["findings"] if item["code"] == "failover-active"]


def test_verify_names_the_failover_in_place_of_failed_checks():
    with open_plain_world(dead={"vrack"}) as world:
        assert world.run("corosync.failover")["retcode"] == 0
        report = world.run("corosync.verify")
        (item,) = list_failover_findings(report)
        assert (report["retcode"], report["result"], item["data"]) == (1, "not true", {"layout": "degraded"})
        assert not all(check["ok"] for check in report["checklist"])
        lines = render.format_report(report)
        assert lines[-1].endswith(item["command"]) and "FAIL" not in "\n".join(lines)
        assert "FAIL" in "\n".join(render.format_report(world.run("corosync.verify", full=True)))
        assert world.type(item["command"])[0]["retcode"] == 0


def test_a_layout_that_was_never_applied_is_no_failover():
    with open_plain_world() as world:
        assert not list_failover_findings(world.run("corosync.verify", "degraded"))
        world.pillar["layout"] = "degraded"
        report = world.run("corosync.verify")
        assert report["retcode"] == 1 and not list_failover_findings(report)
