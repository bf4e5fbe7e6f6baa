"""What programs get is what earlier releases gave them: keys of reports and answers, exit codes, events."""

import copy

import pytest

from tests.compat import interface, record, situations


def gone(now, of_nodes=False):
    """What earlier releases gave in the same situations, and is not there.

    :param of_nodes: of simulated nodes, too.
    """
    found, promised = {}, record.load_binding()
    for part, rows in now.items():
        for name, old in promised[part].items():
            if name.startswith(situations.NODES) and not of_nodes:
                continue
            if lost := lacking(part, old, rows.get(name)):
                found[f"{part}, {name}"] = lost
    return found


def lacking(part, old, now):
    """Return what a name had, and has no more; None is one that is not there."""
    # a better answer can do without a finding; its code is held by tests/unit/repository/test_compat.py
    if now is None:
        return [] if part == "data of findings" else ["all of it"]
    if part in record.EXACT:
        return old if now != old else []
    return sorted(set(old) - set(now))


@pytest.mark.slow
def test_answers_of_simulated_nodes_keep_the_recorded_keys():
    assert gone(interface.got()) == {}


@pytest.mark.slow
def test_answers_during_a_failover_keep_the_recorded_keys():
    assert gone(interface.got(played=True), of_nodes=True) == {}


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
    now["reports"]["journal"] = [key for key in now["reports"]["journal"] if not key.startswith("runs[].")]
    assert "runs[].jid" in gone(now)["reports, journal"]


@pytest.mark.slow
def test_every_promised_name_is_recorded():
    unrecorded = record.find_unrecorded(record.load(), interface.today() | interface.got())
    assert unrecorded == {}, "run: python3 tests/compat/interface.py"
