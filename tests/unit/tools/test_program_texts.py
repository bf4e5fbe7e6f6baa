"""The parsers that turn a sentence of another program into a code or a value."""

import pytest
from pve_corosync.tools import corosync, pve, system

SS = """\
UNCONN 0 0 10.1.0.1:5405 0.0.0.0:* users:(("corosync",pid=901,fd=28))
UNCONN 0 0 [fd00::1]:5405 [::]:* users:(("socat",pid=77,fd=5))
UNCONN 0 0 10.2.0.1:5405 0.0.0.0:*
"""


@pytest.mark.parametrize("address, owner", [("10.1.0.1", "corosync"), ("fd00::1", "socat"), ("10.2.0.1", "")])
def test_ss_names_the_owner_of_a_port(address, owner):
    assert system.find_port_owner(SS, address, 5405) == owner


def test_the_reason_of_an_exit_is_the_last_error_before_it():
    reason = "[MAIN  ] parse error in config: No valid name found for local host"
    exiting = "[MAIN  ] Corosync Cluster Engine exiting with status 8 at main.c:1445."
    errors = corosync.list_log_errors(
        ["[MAIN  ] Corosync Cluster Engine starting up", reason, reason, exiting]
    )
    assert errors == [reason, exiting]
    assert corosync.find_exit_reason(errors) == "parse error in config: No valid name found for local host"
    assert corosync.find_exit_reason([exiting]) == ""


def test_a_join_counts_only_if_its_last_line_reports_it():
    success = "successfully added node 'pve3' to cluster."
    assert pve.has_joined(["merge authorized SSH keys", success], "pve3")
    assert not pve.has_joined([success, "command failed"], "pve3")
    assert not pve.has_joined([success], "pve4")
    assert not pve.has_joined([], "pve3")
