"""A hosts file of a gigabyte does not keep a console from seeing the cluster."""

import os

import pytest
from pve_corosync.texts import TOO_LARGE

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("name", ["pve1", "pve2"], ids=["the own node", "a peer over ssh"])
def test_status_on_a_console_names_the_limit_and_sees_both_nodes(pair, name):
    node = pair.one if name == "pve1" else pair.two
    os.truncate(node.root / "etc/hosts", 2**30)
    report = pair.call("corosync.status")
    assert [row["quorate"] for row in report["state"]] == [True, True]
    assert any(TOO_LARGE in finding["text"] for finding in report["findings"])
