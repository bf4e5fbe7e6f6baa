"""How functions of nodes are typed: on their consoles, or on a master by salt-ssh."""

import pytest
from pve_corosync.api.errors import RunError
from pve_corosync.commands import Console
from pve_corosync.masterless import node_request
from pve_corosync.messages import format_finding
from pve_corosync.run.request_commands import format_command

from tests.support.simulator.simulated_cluster import pillar

SSH = Console("pve1", (("pve1", "one.example"), ("pve2", "pve2")))


@pytest.mark.parametrize(
    ("console", "nodes", "line", "place"),
    [
        (Console("pve1"), (), "salt-call --local a.b", []),
        (Console("pve1"), ("pve2", "pve3"), "salt-call --local a.b", ["pve2", "pve3"]),
        (SSH, (), "salt-ssh one.example a.b", []),
        (SSH, ("pve2",), "salt-ssh pve2 a.b", []),
        (SSH, ("pve1", "pve2"), "salt-ssh -L one.example,pve2 a.b", []),
        (Console("a b", (("a b", "a b"),)), (), "salt-ssh 'a b' a.b", []),
    ],
)
def test_a_command_has_the_form_for_where_it_is_typed(console, nodes, line, place):
    assert (console.command("a.b", nodes), console.list_consoles(nodes)) == (line, place)


def test_node_commands_use_salt_ssh_if_the_master_does():
    request = node_request.build_node_request(
        pillar(("pve1", "pve2", "pve3")), "pve1", "pve1", "degraded", over_ssh=True
    )
    assert format_command(request, "apply") == "salt-ssh pve1 corosync.apply degraded"
    with pytest.raises(RunError) as error:
        node_request.build_node_request(None, "pve1", "pve1", over_ssh=True)
    (item,) = error.value.findings
    assert item["remedy"] == format_finding("pillar-none", "ssh", {"host": "pve1", "minion": "pve1"})[1]
