"""The code of a node's error, which decisions use in place of its text."""

import pytest
from pve_corosync.cluster.node import NodeError, Presence
from pve_corosync.cluster.responses import decode_cluster, decode_error
from pve_corosync.node import upgrade
from pve_corosync.tools.salt_errors import UPGRADE_ERROR

from tests.support.builders.clusters import as_observed

LOAD_FAILED = "'corosync' __virtual__ returned False: "


@pytest.mark.parametrize(
    "event, code, presence",
    [
        ({"return": "'corosync.facts' is not available."}, "no-code", Presence.NO_CODE),
        ({"return": f"ERROR: {upgrade.UNDER_WAY}"}, "upgrade", Presence.UPGRADES),
        ({"return": f"{LOAD_FAILED}{upgrade.UNDER_WAY}"}, "upgrade", Presence.UPGRADES),
        ({"return": f"{LOAD_FAILED}No module named 'pve_corosync.conf'"}, "", Presence.REFUSES),
        ({"return": "in any words", "gone": True, "code": "slow"}, "slow", Presence.REFUSES),
        ({"return": "ERROR: the disk is too slow to answer"}, "", Presence.REFUSES),
        ({"return": {"error": "broken"}, "retcode": 1}, "", Presence.REFUSES),
    ],
)
def test_an_error_has_its_code(event, code, presence):
    cluster, (finding,) = decode_cluster({"pve1": "pve1"}, {"pve1": event})
    assert cluster.refusals["pve1"] == NodeError(finding["data"]["error"], code)
    assert cluster.presence("pve1") is presence
    assert as_observed(cluster)["refusals"] == {"pve1": finding["data"]["error"]}


def test_a_good_answer_has_no_error():
    assert decode_error({"return": {"error": "a key of the result"}, "retcode": 0}) is None


def test_nodes_report_an_upgrade_in_the_words_that_every_master_knows():
    assert upgrade.UNDER_WAY == UPGRADE_ERROR
