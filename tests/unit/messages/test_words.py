"""The words that operators read; `GOLDEN=write pytest -k "test_words or test_verdict"` keeps new ones."""

import pathlib
import re
import time
from dataclasses import replace

import pytest
from pve_corosync import findings, messages
from pve_corosync.cluster import topology
from pve_corosync.members import qdevice_state
from pve_corosync.messages import members_device
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import probe, rehearsal
from pve_corosync.run.layout_choice import choose_layout

from tests.support import golden
from tests.support.builders import faulty_pillars as pillars
from tests.support.builders import rules_world
from tests.support.builders.clusters import as_cluster, check
from tests.support.builders.dead_links import DEAD, explain
from tests.support.builders.probe_results import NODES, build_responses, fresh
from tests.support.builders.rules_cases import every_case
from tests.support.builders.rules_world import changed, layout, observed
from tests.support.builders.verdicts import GOLDEN_FILE, format_heading
from tests.support.simulator import device_cluster as devices
from tests.support.simulator import simulation
from tests.support.simulator.network_designs import DESIGNS, Design, build_site
from tests.support.simulator.simulated_cluster import cluster, run
from tests.support.simulator.simulated_firewall import FIREWALL_ON
from tests.support.simulator.simulated_qdevice import LMS_SECTION

WORDS = pathlib.Path(__file__).parent / "words"


@pytest.fixture
def written(monkeypatch):
    """The templates that were written, in a time zone that is everywhere the same."""
    texts, write = set(), messages._format_template
    monkeypatch.setattr(
        messages, "_format_template", lambda text, values: texts.add(text) or write(text, values)
    )
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    yield texts
    monkeypatch.undo()
    time.tzset()


def keep(catalog, found, written):
    """Hold ``{case: [finding]}`` against the file of a catalog: each finding once, with its cases."""
    cases = {}
    for case, items in sorted(found.items()):
        for item in items:
            words = f"{item['code']}, {item['severity']}\n  {item['text']}\n  -> {item['remedy']}"
            cases.setdefault(words, []).append(case)
    name = catalog.__name__.rpartition(".")[2]
    rows = [f"{words}\n  in {', '.join(cases[words])}\n" for words in sorted(cases)]
    golden.same(WORDS / f"{name}.txt", "\n".join(rows))
    keys = [key for key in re.findall(r"(?m)^(\S+) \|", catalog.TEXT) if key.split("/")[0] in findings.CODES]
    missing = [text for key in keys for text in messages.MESSAGES[key] if text and text not in written]
    assert not missing, "no case shows: " + "\n".join(missing)


def test_findings_of_the_rules_match_the_golden_file(written):
    found = {}
    for case, (breaker, _expected, arguments, name, nodes, _data) in every_case().items():
        goal, world = layout(name, nodes), observed(nodes)
        breaker(goal, world)
        found[case] = check(world, goal, **arguments)
    keep(messages.rules, found, written)


CLOSED_NETWORKS = [
    (Design(("ring0", "ring1"), "ring0", unused=("bulk",)), ["bulk"]),
    (Design(("private",), "private", unused=("lan", "public")), ["public"]),
    (Design(("ring0", "ring1"), "lan"), ["ring0"]),
    (Design(("ring0", "ring1"), "lan"), ["ring0", "ring1"]),
]


def test_findings_of_a_port_test_match_the_golden_file(written):
    both, links = [("0 public", *NODES), ("0 public", *reversed(NODES))], fresh()
    good, own = build_responses(links), {"port": 5412, "own": 5405}
    late = {"seconds": 1.0}
    results = {
        "one direction": build_responses(links, shut=both[:1]),
        "both directions": build_responses(links, shut=both),
        "no address": build_responses(links, silent=[("0 public", "pve2")]),
        "no answer": good | {"0 public": {"pve1": good["0 public"]["pve1"], "pve2": None}},
        "a port in use": good | {"0 public": {"pve1": {"busy": "named", "peers": {}}}},
        "a port of Corosync": good | {"0 public": {"pve1": {"busy": "corosync", "peers": {}}}},
        "a small MTU": changed(good, "0 public.pve1.peers.pve2.mtu", 1000),
        "one after the other": {"0 public": {name: late | {"busy": "", "peers": {}} for name in NODES}},
    }
    heard = {"pve1": 1.0, "pve2": 9.0}
    found = {
        name: probe.judge(links, as_cluster(observed()), rows, heard)["findings"]
        for name, rows in results.items()
    }
    ways = [{"link": "0 public", "arrives": True}]
    found["open beside Corosync"] = probe.alive({"0 public": replace(links["0 public"], **own)}, ways)
    found["not connected"] = explain(cluster(dead=("vrack", "public"), links={0: "public", 1: "vrack"}), DEAD)
    found["open"] = [item for item in run(cluster(dead=()))["before"] if item["code"] == "link-probed"]
    closed = cluster(dead=())
    closed.no_ssh.add("pve2")
    found["no ssh"] = rehearsal.probe(closed.request, closed)["findings"]
    for fault in ("no_web", "no_forwarding", "no_sshd", "no_login"):
        hardened = cluster(dead=())
        setattr(hardened.sim, fault, frozenset({"public"}))
        found[fault] = rehearsal.probe(hardened.request, hardened)["findings"][:1]
    for error in (
        "Host key verification failed.",
        "Connection closed by 198.51.100.2 port 22",
        "no answer in time",
    ):
        hardened.sim.log_in = lambda *_login, error=error: error
        found[error] = rehearsal.probe(hardened.request, hardened)["findings"][:1]
    filtered = cluster(dead=())
    filtered.cluster_fw = FIREWALL_ON
    found["Proxmox VE's firewall"] = rehearsal.probe(filtered.request, filtered)["findings"][:1]
    filtered.cluster_fw = f"{FIREWALL_ON}[RULES]\nIN ACCEPT -p tcp -dport 22\n"
    found["a firewall that admits only ssh"] = rehearsal.probe(filtered.request, filtered)["findings"][:1]
    closed.pvesr_find_ssh_ports = lambda *_name, **_call: {"port": 22, "current": 2222}
    found["ssh on another port"] = rehearsal.probe(closed.request, closed)["findings"]
    outage = cluster("nominal", dead=("vrack",))
    pillar = outage.request.config.raw_pillar
    pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    found["in an outage"] = rehearsal.probe(build_request(load_config(pillar)), outage)["findings"][:1]
    for design, networks in CLOSED_NETWORKS:
        with build_site(design) as site:
            site.sim.admits_peer_ssh = lambda network, *_pair, closed=networks: network not in closed
            report = rehearsal.probe_failovers(site.backend.request, site.backend)
        found[f"no ssh on {' and '.join(networks)}"] = report["findings"][-1:]
    keep(messages.probe, found, written)


def test_findings_on_a_qdevice_match_the_golden_file(written):
    found = {}
    for name in ("odd", "silent", "cut", "two_node", "votes", "filtered", "namesake"):
        backend = devices.cluster()
        found[name] = devices.carry_out(getattr(devices, name)(backend) or backend)["findings"]
    for name, nodes in {"one of four is silent": 4, "the fourth has not joined": 3}.items():
        backend = devices.cluster(nodes=("pve1", "pve2", "pve3", "pve4"))
        backend.sim = simulation.Sim({0: "vrack"}, [*backend.sim.daemons][:nodes], silent=["pve4"])
        found[name] = devices.carry_out(backend)["findings"]
    backend = devices.cluster(nodes=("pve1", "pve2", "pve3", "pve4"))
    backend.sim.harm("pve4", "it is off")
    backend.request = build_request(load_config(backend.request.config.raw_pillar | {"skip": ["pve4"]}))
    found["one of four is skipped"] = devices.carry_out(backend)["findings"]
    backend = devices.cluster(nodes=("pve1", "pve2", "pve3"))
    backend.sim.add_qdevice(section=LMS_SECTION)
    backend.sim.harm("pve3", "it is off")
    found["the last man is off"] = devices.carry_out(backend, False)["findings"]
    backend = devices.cluster()
    backend.sim.add_qdevice()
    backend.sim.harm("pve2", "it is off")
    found["its vote is needed"] = devices.carry_out(backend, False)["findings"]
    backend = devices.cluster()
    backend.request = build_request(load_config(backend.request.config.raw_pillar | {"skip": ["pve2"]}))
    found["a skipped node runs"] = devices.carry_out(backend)["findings"]
    shared = devices.DEVICE | {"host": simulation.address("vrack", 99)}
    for name, wanted in {"none": None, "no minion": {"host": devices.HOST}, "shared": shared}.items():
        found[name] = devices.carry_out(devices.cluster(wanted))["findings"]
    backend = devices.cluster()
    devices.carry_out(backend)
    preferring = {"host": devices.HOST, "prefer": "pve2"}
    found["prefer without a minion"] = devices.carry_out(backend, preferring)["findings"]
    backend.nodes["pve2"] = dict(devices.NOTHING)
    found["repair without a minion"] = devices.carry_out(backend, {"host": devices.HOST})["findings"]
    devices.edited(backend, devices.HOST, shared["host"])
    view = topology.Topology(as_cluster(backend.gather()[0], backend.request.layout))
    in_use = replace(backend.request.config.device, **shared)
    found["shared, in use"] = [*qdevice_state.check_device(view, backend.request.layout, in_use)]
    backend = devices.cluster()
    found["no layout"] = qdevice_state.check_members(
        topology.Topology(as_cluster(backend.gather()[0], backend.request.layout)), []
    )
    view = topology.Topology(
        as_cluster(backend.gather()[0], replace(backend.request.layout, cluster_name="-"))
    )
    found["odd name"] = [
        *qdevice_state.check_device(view, backend.request.layout, backend.request.config.device)
    ]
    keep(members_device, found, written)


def test_findings_on_a_pillar_match_the_golden_file(written):
    link = (*pillars.LINKS, 0)
    given = {case: row[0] for case, row in pillars.CASES.items()} | {
        "watch": rules_world.pillar() | {"watch": {"failover": "degarded", "hold": 0}},
        "device": rules_world.pillar() | {"device": {"host": "10.66.0.1", "prefer": "pve9"}},
        "minion for a shell": pillars.put(("nodes", "pve2", "minion"), "pve2(x)"),
        "port of others": pillars.put(link, {"network": "vrack", "port": 111}),
        "too many pongs": pillars.put(link, {"network": "vrack", "pong_count": 30}),
    }
    found = {case: rules_world.problems(pillar) for case, pillar in given.items()}
    with pytest.raises(reader.LayoutError) as error:
        load_config(rules_world.pillar()).get_layout("spare")
    found["no such layout"] = error.value.findings
    for case, dead in {"no failover is needed": set(), "one of two links is down": {"ring0"}}.items():
        with (
            build_site(DESIGNS["recommended"], pillar="bare") as site,
            pytest.raises(reader.LayoutError) as error,
        ):
            site.sim.dead = dead
            choose_layout(build_request(load_config(site.pillar)), site.backend.gather()[0])
        found[case] = error.value.findings
    keep(messages.pillar, found, written)


def test_each_golden_verdict_has_a_test():
    """The fixture ``golden_verdicts`` compares each section in its test; no section may outlive that test."""
    source = "".join(path.read_text() for path in (WORDS.parents[1] / "diagnosis").glob("test_verdict*.py"))
    headings = set(map(format_heading, re.findall(r"(?m)^def (test_\w+)\(\):", source)))
    sections = golden.read_sections(GOLDEN_FILE)
    golden.check_sections(GOLDEN_FILE, {name: texts for name, texts in sections.items() if name in headings})
