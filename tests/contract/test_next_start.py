"""Contract of ``conf.startup_settings``: real daemons do not start with what it names, and do with everything
else."""

import pytest
from pve_corosync.conf import startup_settings

from tests.contract.contract_nodes import Cluster, reload_fails, wait_for

DEVICE = "  device {\n    model: net\n    votes: 1\n    net {\n      host: 192.0.2.7\n    }\n  }\n"
NO_VOTES = DEVICE.replace("    votes: 1\n", "")


def quorum(text, old="", new=""):
    return ("quorum {\n", f"quorum {{\n{text}"), (old, new)


#: ``name: the edits that make the file``
REFUSED = {
    "device, expected_votes: 2": quorum(DEVICE + "  expected_votes: 2\n"),
    "device without votes, expected_votes: 3": quorum(NO_VOTES + "  expected_votes: 3\n"),
    "device without votes, two votes": quorum(NO_VOTES, "quorum_votes: 1", "quorum_votes: 2"),
    "device, two_node": quorum(DEVICE + "  two_node: 1\n"),
    "device, last_man_standing": quorum(DEVICE + "  last_man_standing: 1\n"),
    "device, auto_tie_breaker": quorum(DEVICE + "  auto_tie_breaker: 1\n"),
    "device, allow_downscale": quorum(DEVICE + "  allow_downscale: 1\n"),
    "odd": quorum("  auto_tie_breaker: 1\n  last_man_standing: 1\n", "quorum_votes: 1", "quorum_votes: 2"),
    "provider": (("corosync_votequorum", "other"),),
    "priority": (("quorum {\n", "system {\n  priority: high\n}\n\nquorum {\n"),),
}
#: refused since knet 1.27, and so by Corosync 3.1.9 of Debian 13.
BY_KNET = {
    "token": (("  version: 2\n", "  version: 2\n  token: 300\n"),),
    "pongs": (("linknumber: 0\n", "linknumber: 0\n    knet_pong_count: 20\n"),),
}
TAKEN = {
    "device, expected_votes: 3": quorum(DEVICE + "  expected_votes: 3\n"),
    "device without votes": quorum(NO_VOTES),
    "device, odd, auto_tie_breaker": quorum(
        DEVICE + "  auto_tie_breaker: 1\n", "quorum_votes: 1", "quorum_votes: 2"
    ),
    "a priority": (("quorum {\n", "system {\n  priority: -5\n}\n\nquorum {\n"),),
    "5 pongs": (("linknumber: 0\n", "linknumber: 0\n    knet_pong_count: 5\n"),),  # the token is 1000
}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """Two nodes whose daemons are not started."""
    cluster = Cluster(tmp_path_factory.mktemp("start"))
    try:
        yield cluster
    finally:
        cluster.close()


def starts(cluster, edits):
    """Tell whether Corosync starts with a file that ``corosync -t`` accepts, and what
    ``conf.startup_settings`` says."""
    text, node = cluster.conf(), cluster.nodes[0]
    for old, new in edits:
        assert old in text
        text = text.replace(old, new, 1)
    node.write("/etc/corosync/corosync.conf", text)
    node.ok("corosync", "-t")
    node.start("corosync", "setpriv", "--bounding-set=-sys_nice", "corosync", "-f")
    try:
        runs = wait_for(
            lambda: (
                node.ended("corosync") is not None
                or node.run("corosync-quorumtool", "-s").returncode in (0, 2)
            ),
            "corosync runs, or has ended",
        )
        assert runs
        return node.ended("corosync") is None, startup_settings.find_obstacles(text)
    finally:
        node.stop("corosync")


@pytest.mark.parametrize("name", [*REFUSED, *BY_KNET])
def test_a_setting_that_is_reported_as_fatal_keeps_corosync_from_starting(nodes, name):
    runs, found = starts(nodes, (REFUSED | BY_KNET)[name])
    older = reload_fails(nodes.nodes[0])
    assert len(found) == 1 and runs == (name in BY_KNET and older), nodes.nodes[0].log("corosync")[-2000:]


@pytest.mark.parametrize("name", TAKEN)
def test_corosync_starts_with_a_setting_that_is_not_reported(nodes, name):
    assert starts(nodes, TAKEN[name]) == (True, ()), nodes.nodes[0].log("corosync")[-2000:]
