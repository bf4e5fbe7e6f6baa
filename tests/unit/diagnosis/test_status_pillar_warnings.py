"""The warnings of a valid pillar, in status and plan."""

import pytest
from pve_corosync import render
from pve_corosync.diagnosis.status import build_status
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.plan.request import build_request
from pve_corosync.run import checks

from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import observed, pillar
from tests.support.simulator.simulated_cluster import cluster


def list_warnings(report):
    warnings = [item for item in report["findings"] if item["severity"] == "warning"]
    return [(item["code"], item["data"].get("place")) for item in warnings]


def report_status(given):
    return build_status("prod", parse_pillar(given), as_cluster(observed()), []) | {"do": "status"}


@pytest.mark.parametrize(
    ("option", "value", "code"),
    [("pong_count", 200, "option-range"), ("priority", 0, "option-priority-zero")],
)
def test_status_warns_of_the_failover_layout_and_stays_healthy(option, value, code):
    given = pillar()
    before = report_status(given)
    given["layouts"]["degraded"]["links"][0][option] = value
    report = report_status(given)
    place = f"corosync:layouts:degraded:links:0:{option}"
    assert list_warnings(report) == [*list_warnings(before), (code, place)]
    assert (report["retcode"], report["verdict"]["kind"]) == (0, "healthy")
    assert place in "\n".join(render.format_report(report))


def test_a_warning_that_a_rule_gives_is_not_repeated():
    given = pillar()
    given["layouts"]["nominal"]["links"][0]["priority"] = 0
    codes = [code for code, _place in list_warnings(report_status(given))]
    assert codes.count("option-priority-zero") == 1


def test_plan_warns_that_it_lowers_the_pong_count():
    backend = cluster(dead=())
    given = backend.request.config.raw_pillar
    given["layouts"]["degraded"]["links"][0]["pong_count"] = 200
    report = checks.report_plan(build_request(load_config(given), "degraded"), backend)
    assert ("option-range", "corosync:layouts:degraded:links:0:pong_count") in list_warnings(report)
    assert report["retcode"] == 0 and report["steps"]
