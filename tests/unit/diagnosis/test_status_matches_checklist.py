"""If a status ends with exit code 0, the exit checklist of the active layout has no failed item.

Values of the nodes' facts are changed at random, one to three at a time; ``PLAN_CASES`` raises the number.
"""

import copy
import os
import random

import pytest
from pve_corosync.cluster import response_schemas
from pve_corosync.diagnosis import status
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.plan.request import build_request
from pve_corosync.verification.acceptance import check_layout

from tests.support.builders.checklist_facts import exit_facts
from tests.support.builders.clusters import as_cluster
from tests.support.builders.node_answers import changed, places
from tests.support.builders.rules_world import VRACK, observed, pillar

CASES = int(os.environ.get("PLAN_CASES", 1000))
PARTS = 4
NODES = ("pve1", "pve2")
#: what a value may become, by its type: another one of its kind.
OTHER = {
    bool: [True, False],
    int: [0, 1, 2, 5, 6],
    str: ["", "10.66.0.1", "10.66.0.2", "127.0.1.1", "198.51.100.10", "inactive", "active", "prod", "other"],
    type(None): [None, "", 1],
    list: [[], ["10.66.0.2"], ["127.0.1.1", "10.66.0.1"]],
    dict: [{}, None],
}


def healthy():
    """Two nodes on the vRack, with all that the exit checklist asks for."""
    seen = observed()
    for name, facts in seen["nodes"].items():
        more = exit_facts(name)
        more["resolved"] = {node: [VRACK[node]] for node in NODES}
        for peer, row in more["ssh"].items():
            row["connection"]["to"] = VRACK[peer]
        facts["exit"] = more
    return seen


def judged(seen):
    """The status, and the items that ``corosync.verify`` finds failed."""
    report = status.build_status("prod", parse_pillar(pillar()), as_cluster(copy.deepcopy(seen)), [])
    names = report["in_force"] or ["nominal"]
    request = build_request(load_config(pillar()), names[0])
    request = request.with_effective_layout(as_cluster(seen))
    return report, [
        row for row in check_layout(request.view(as_cluster(seen)), full=True)[0] if not row["ok"]
    ]


def spoiled(number):
    """Facts with some values changed; what no node can answer is left as it was."""
    rng, seen = random.Random(number), healthy()
    collected = []
    for _ in range(rng.choice((1, 1, 2, 3))):
        name = rng.choice(NODES)
        facts = seen["nodes"][name]
        path = rng.choice([path for path in places(facts) if path])
        value = facts
        for key in path:
            value = value[key]
        new = rng.choice(OTHER.get(type(value), [value]))
        other = changed(facts, path, new)
        if (
            response_schemas.checked({**other, "exit": None}, response_schemas.FACTS)[0]
            and other.get("exit")
            and _exit(other)
        ):
            seen["nodes"][name] = other
            collected.append(f"{name}: {'.'.join(map(str, path))} is {new!r}, was {str(value)[:60]!r}")
    return seen, collected


def _exit(facts):
    return response_schemas.checked(facts["exit"], response_schemas.EXIT)[0]


def test_a_healthy_cluster_passes_status_and_the_checklist():
    report, failed = judged(healthy())
    assert (report["retcode"], report["verdict"]["kind"], failed) == (0, "healthy", [])


def test_names_that_cloud_init_rewrote_fail_status_and_the_checklist():
    seen = healthy()
    seen["nodes"]["pve1"]["exit"]["resolved"]["pve1"] = ["127.0.1.1"]
    report, failed = judged(seen)
    assert report["retcode"] == 1 and [row["item"] for row in failed] == ["names"]
    assert report["verdict"]["command"] == "salt-run corosync.failback"


@pytest.mark.slow
@pytest.mark.parametrize("part", [0, *(pytest.param(n, marks=pytest.mark.nightly) for n in range(1, PARTS))])
def test_no_failed_item_behind_a_good_status(part):
    wrong, good = [], 0
    for number in range(part, CASES, PARTS):
        seen, result = spoiled(number)
        report, failed = judged(seen)
        good += not report["retcode"]
        if failed and not report["retcode"]:
            wrong.append(f"{number}: {'; '.join(result)}: {failed}")
    assert not wrong, f"{len(wrong)} of {CASES // PARTS}:\n" + "\n".join(wrong[:8])
    assert good, "some changes matter to nobody"
