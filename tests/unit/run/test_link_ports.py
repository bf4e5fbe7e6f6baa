"""A planned link change opens the ports of its new links, where the project manages the firewall."""

from tests.support.simulator.simulated_cluster import NODES, cluster, run


def build_filtered_cluster():
    backend = cluster(dead=())
    backend.shut = {("0 public", *NODES)}
    return backend


def test_the_ports_are_opened_before_they_are_tested():
    backend = build_filtered_cluster()
    backend.manages_firewall = True
    report = run(backend)
    assert report["result"] == "reached"
    assert report["done"][0]["nodes"] == {NODES[1]: "ok"}


def test_a_firewall_of_the_operators_own_still_refuses_the_run():
    report = run(build_filtered_cluster())
    assert (report["result"], report["findings"][0]["code"]) == ("refused", "port-filtered")


def test_a_node_that_lacks_the_function_does_not_stop_the_run():
    backend = cluster(dead=())
    backend.manages_firewall = None
    backend.returns["pve_firewall.admit", NODES[0]] = "'pve_firewall.admit' is not available."
    assert run(backend)["result"] == "reached"
    assert "pve_firewall.admit" in [call[0] for call in backend.calls]


def test_a_node_without_rules_of_this_project_is_not_asked():
    backend = cluster(dead=())
    assert run(backend)["result"] == "reached"
    assert "pve_firewall.admit" not in [call[0] for call in backend.calls]


def test_a_failover_without_quorum_does_not_wait_for_the_firewall():
    backend = cluster()
    backend.manages_firewall = True
    assert run(backend)["result"] == "reached"
    assert "pve_firewall.admit" not in [call[0] for call in backend.calls]
