"""The calls that the phases after the links make, and when they must not spare one."""

import pytest
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import certificate_phase, failover

from tests.support.simulator.simulated_cluster import cluster, pillar

THREE = ["pve1", "pve2", "pve3"]


@pytest.fixture
def backend():
    """Three nodes without quorum, which renew their certificates; a gather is listed among the calls."""
    made = cluster(nodes=tuple(THREE))
    made.request = build_request(load_config(pillar(THREE) | {"certificates": "renew"}), "degraded")
    gather = made.gather

    def list_and_gather():
        made.calls.append(("gather", THREE, {}))
        return gather()

    made.gather = list_and_gather
    return made


def make_run(backend):
    screen = ProgressScreen(lambda _text: None, backend.elapsed)
    return failover.FailoverRun(backend.request, backend, screen, "salt-run corosync.failover")


def list_calls(backend):
    """Return the functions and their nodes between the new addresses and replication."""
    functions = [call[0] for call in backend.calls]
    start = len(functions) - functions[::-1].index("pve_node.publish_address") + 1  # the read-back
    return [call[:2] for call in backend.calls[start : functions.index("pvesr.run_all")]]


def change_answer(backend, function, node, change):
    original = getattr(backend, function)

    def answer(name, **arguments):
        value = original(name, **arguments)
        return change(value) if name == node else value

    setattr(backend, function, answer)


def test_all_nodes_renew_before_any_reloads(backend):
    assert make_run(backend).run_all()["retcode"] == 0
    functions = ("pve_certs.facts", "pve_certs.update", *["corosync.refresh_services"] * 2)
    assert list_calls(backend) == [(function, THREE) for function in functions]
    assert backend.certified == backend.published() and backend.reloads == THREE


def test_a_large_cluster_renews_in_groups(backend, monkeypatch):
    monkeypatch.setattr(certificate_phase, "RENEWALS_AT_ONCE", 2)
    assert make_run(backend).run_all()["retcode"] == 0
    assert list_calls(backend)[1:4] == [
        ("pve_certs.update", THREE[:2]),
        ("pve_certs.update", THREE[2:]),
        ("corosync.refresh_services", THREE),
    ]


def test_by_default_the_certificates_are_only_read(backend):
    backend.request = build_request(load_config(pillar(THREE)), "degraded")
    before = dict(backend.certified)
    assert make_run(backend).run_all()["retcode"] == 0
    assert list_calls(backend) == [("pve_certs.facts", THREE), ("corosync.refresh_services", THREE)]
    assert backend.certified == before and backend.reloads == THREE


def test_a_node_that_keeps_its_certificate_still_reloads_its_services(backend):
    backend.foreign = {"pve2"}
    assert make_run(backend).run_all()["retcode"] == 0
    assert backend.reloads == ["pve1", "pve3", "pve2"] and not backend.due


def test_a_reload_that_failed_with_the_renewal_is_repeated_and_reported(backend):
    backend.returns["corosync.refresh_services", "pve2"] = "pvestatd is masked"
    report = make_run(backend).run_all()
    failed = [row["phase"] for row in report["phases"] if row["retcode"]]
    assert failed == ["certificates", "services", "exit checklist"]
    assert ("gather", THREE) in list_calls(backend)


def test_a_host_key_that_another_node_had_yet_to_write_is_read_again(backend):
    def lose_key(outcome):
        outcome["facts"]["known_hosts"]["pve3"]["present"] = False
        return outcome

    change_answer(backend, "pve_certs_update", "pve1", lose_key)
    assert make_run(backend).run_all()["retcode"] == 0
    assert list_calls(backend)[2] == ("pve_certs.facts", THREE)


def test_with_ha_armed_replication_starts_from_fresh_facts(backend):
    gather = backend.gather

    def gather_armed():
        observed, findings = gather()
        node = observed.node("pve1")
        return observed.with_nodes(node.with_facts(ha=node.facts["ha"] | {"armed": True})), findings

    backend.gather = gather_armed
    assert make_run(backend).run_all()["retcode"] == 0
    assert list_calls(backend)[4] == ("gather", THREE)


def test_an_orchestration_hands_nothing_over_as_other_states_may_run_in_between(backend):
    run = make_run(backend)
    for title in ("links", "primary network", "certificates"):
        run.run_one(title)
    backend.due.add("pve2")
    backend.calls.clear()
    assert run.run_one("services")["retcode"] == 0
    assert backend.calls[0][0] == "gather" and not backend.due


@pytest.mark.parametrize(("unread", "gathers"), [("", 1), ("ifquery is not run in a hurry", 2)])
def test_the_checklist_takes_the_facts_after_the_last_step_if_they_are_complete(unread, gathers):
    backend = cluster("nominal", dead=(), links={0: "public", 1: "vrack"})
    gather = backend.gather

    def list_and_gather():
        backend.calls.append(("gather", [], {}))
        observed, findings = gather()
        node = observed.node("pve1")
        return observed.with_nodes(node.with_facts(next_boot=node.next_boot | {"unread": unread})), findings

    backend.gather = list_and_gather
    assert make_run(backend).run_all()["retcode"] == 0
    latest_first = [call[0] for call in reversed(backend.calls)]
    assert latest_first[: latest_first.index("corosync.step")].count("gather") == gathers
