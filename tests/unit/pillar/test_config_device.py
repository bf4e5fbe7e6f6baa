"""`corosync:device` of the pillar: its schema, the section that the planner makes of it, and its export."""

from dataclasses import replace

import pytest
from pve_corosync import conf as corosync_conf
from pve_corosync import pillar_generator
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.layout import QuorumDevice

from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.builders.rules_world import conf, observed, pillar, problems

HOST = "192.0.2.7"
SECTION = {"quorum.device.model": "net", "quorum.device.votes": "1", "quorum.device.net.host": HOST}


def with_device(**more):
    return pillar() | {"device": {"host": HOST, "minion": "arbiter"} | more}


def test_the_device_of_the_pillar_is_parsed():
    assert load_config(pillar()).device is None
    assert load_config(pillar() | {"device": False}).device is False
    assert load_config(with_device(prefer="pve2")).device == QuorumDevice(HOST, "arbiter", "pve2")


@pytest.mark.parametrize(
    ("more", "place", "code", "text"),
    [
        ({"host": "arbiter.example"}, "host", "address-host-name", "'arbiter.example'"),
        ({"host": None}, "host", "address-missing", ""),
        ({"host": "10.66.0.1"}, "host", "device-value", " pve1: "),
        ({"minion": "pve2"}, "minion", "device-value", " pve2: "),
        ({"minion": "pve*"}, "minion", "pillar-type", "'pve*'"),
        ({"prefer": "pve9"}, "prefer", "device-value", "pve1, pve2"),
        ({"prefer": ["pve1"]}, "prefer", "device-value", "['pve1']"),
        ({"hots": "x"}, "hots", "pillar-unknown-key", "'hots'"),
    ],
)
def test_a_problem_has_its_place(more, place, code, text):
    (item,) = problems(with_device(**more))
    assert (item["code"], item["data"]["place"]) == (code, f"corosync:device:{place}")
    assert text in item["text"]


@pytest.mark.parametrize("given", [True, {}, "192.0.2.7"])
def test_a_device_is_a_mapping_or_false(given):
    (item,) = problems(pillar() | {"device": given})
    assert item["data"]["place"] == "corosync:device" and "false, or a mapping with host" in item["text"]


def test_a_layout_neither_adds_nor_drops_a_device():
    """That takes certificates and a service, so that only the command for it does."""
    text = conf().replace("quorum {\n", "quorum {\n  device {\n    model: net\n  }\n")
    for given, seen in ((with_device(), observed()), (pillar() | {"device": False}, observed(text=text))):
        assert plan_to(load_config(given).get_layout(), seen).steps == []


def test_the_planner_sets_and_drops_a_device_in_one_live_step():
    goal = load_config(pillar()).get_layout()
    (step,) = plan_to(replace(goal, settings=SECTION), observed()).steps
    assert (step.act, step.text) == ("cluster", format_message("step/device"))
    made = corosync_conf.parse(step.conf)
    assert {path: made.get(path) for path in SECTION} == SECTION
    seen = observed(text=step.conf)
    assert plan_to(replace(goal, settings=SECTION), seen).steps == []
    (step,) = plan_to(replace(goal, settings={"quorum.device": None}), seen).steps
    assert step.text == format_message("step/no-device") and "device" not in step.conf
    assert plan_to(replace(goal, settings={"quorum.device": None}), observed()).steps == []


@pytest.mark.parametrize(
    ("line", "prefer"), [("", None), ("tie_breaker: highest", "pve2"), ("tie_breaker: 1", "pve1")]
)
def test_the_pillar_of_a_running_cluster_has_its_device(line, prefer):
    net = f"    net {{\n      host: {HOST}\n      {line}\n    }}\n"
    text = conf().replace("quorum {\n", f"quorum {{\n  device {{\n    model: net\n{net}  }}\n")
    notes = []
    made = pillar_generator.export(as_cluster(observed(text=text)), notes)
    assert made["device"] == {"host": HOST} | ({"prefer": prefer} if prefer else {})
    assert any("`minion`" in note for note in notes)


def test_a_device_by_name_is_left_as_it_is():
    device = "quorum {\n  device {\n    model: net\n    net {\n      host: arbiter\n    }\n  }\n"
    notes = []
    assert "device" not in pillar_generator.export(
        as_cluster(observed(text=conf().replace("quorum {\n", device))), notes
    )
    assert format_message("note-device/host", host="arbiter") in notes
