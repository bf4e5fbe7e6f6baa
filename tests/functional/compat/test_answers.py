"""What programs get is what the snapshot has: keys of reports and answers, exit codes, events."""

import copy

import pytest

from tests.compat import interface, record, situations


def gone(now, of_nodes=False):
    """What the snapshot has of the same situations, and is not there.

    :param of_nodes: of simulated nodes, too.
    """
    promised = {
        part: {name: row for name, row in rows.items() if of_nodes or not name.startswith(situations.NODES)}
        for part, rows in record.load().items()
        if part in now
    }
    return record.find_lost(promised, now)


@pytest.mark.slow
def test_answers_of_simulated_nodes_keep_the_recorded_keys():
    assert gone(interface.got()) == {}, record.ADVICE


@pytest.mark.slow
def test_answers_during_a_failover_keep_the_recorded_keys():
    assert gone(interface.got(played=True), of_nodes=True) == {}, record.ADVICE


@pytest.mark.parametrize("function", ["status", "plan", "apply"])
def test_a_node_has_the_exit_code_of_its_report(pair, function):
    """``salt`` and ``salt-call --retcode-passthrough`` end with it."""
    pair.call(f"corosync.{function}")
    assert not pair.context.get("retcode")
    pair.quorum(False, dead=[0])
    assert pair.call(f"corosync.{function}")["retcode"] == pair.context["retcode"] == 1


@pytest.mark.slow
def test_a_call_that_leaves_the_cluster_in_another_state_is_noticed():
    now = copy.deepcopy(interface.got())
    name = "failover and failback, 4: salt-run corosync.failback"
    now["effects"][name] = sorted([*now["effects"][name], "names on bulk"])
    assert list(gone(now)) == [f"effects, {name}"]


@pytest.mark.slow
def test_an_empty_list_does_not_pass_for_the_keys_of_its_items():
    now = copy.deepcopy(interface.got())
    now["reports"]["failover"] = [key for key in now["reports"]["failover"] if "phases[]" not in key]
    assert "phases[].phase" in gone(now)["reports, failover"]


@pytest.mark.slow
def test_every_promised_name_is_recorded():
    assert record.find_lost(interface.today() | interface.got(), record.load()) == {}, record.ADVICE
