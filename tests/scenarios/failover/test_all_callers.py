"""A failover is the same for all callers: an operator, an orchestration, the watch, one of many clusters."""

import contextlib
import itertools
import json
import re

import pytest
from pve_corosync import render
from pve_corosync.fleet import parallel_runs
from pve_corosync.plan import phases
from pve_corosync.render import state_comments, wrapping

from tests.support.incidents.world import open_plain_world
from tests.support.simulator import simulation
from tests.support.simulator.orchestration_states import JID, load_states, run_states
from tests.support.simulator.simulated_cluster import member

THREE = ("pve1", "pve2", "pve3")


# ---- faults


def _harmed(fault):
    return lambda world: world.sim.harm("pve3", fault)


def _returns(function, node, error):
    return lambda world: world.nodes.returns.update({(function, node): error})


def _not_installed(world):
    """The pillar has a node more."""
    world.pillar["nodes"]["pve4"] = member("pve4", 4)


def _not_joined(world):
    """It answers, too: Proxmox VE is installed there."""
    _not_installed(world)
    world.sim.planned = {"pve4": simulation.fresh("pve4", 4)}
    world.node_of[simulation.minion("pve4")] = "pve4"


def _fail_renewal(world):
    world.pillar["certificates"] = "renew"
    world.nodes.returns["pve_certs.update", "pve2"] = "disk full"


FAULTS = {name: _harmed(name) for name in simulation.FAULTS} | {
    "the network alone": lambda world: None,
    "a node is not installed yet": _not_installed,
    "a node has not joined yet": _not_joined,
    "a node has the previous release": lambda world: world.miss_upgrade("pve2"),
    "a node refuses the files": lambda world: world.nodes.stage_says.update(pve1="disk full"),
    "a step fails": lambda world: world.nodes.fails.update({("pve2", 1): "corosync refused version 6"}),
    "names cannot be written": _returns("pve_node.names", "pve2", "disk full"),
    "a certificate cannot be made": _fail_renewal,
    "services do not start": _returns("corosync.refresh_services", "pve1", "pveproxy: failed"),
    "replication does not answer": _returns("pvesr.run_all", "pve1", "pvesr: timed out"),
}


# ---- callers: each returns whether all went well, and the report as text


def the_operator(world, given):
    report = world.run("corosync.failover", **given)
    return not report["retcode"], "\n".join(render.format_report(report))


def states_of(world, given, test=False):
    """What the states of ``orch.failover`` return."""
    return run_states(load_states(world, given, test))


def the_orchestration(world, given):
    module = load_states(world, given)
    rows = run_states(module)
    whole = module.__context__[module.FAILOVER]
    return all(row["result"] for row in rows), whole.get("report") or rows[0]["comment"]


def the_watch(world, given):
    report = world.run("corosync.watch_look")
    steps = report.get("steps") or {}
    return not report["retcode"], [*steps.values()][-1]["report"] if steps else ""


def one_of_many(world, given):
    words = parallel_runs.command("/etc/salt/master", "failover", given | {"cluster": "prod"})
    call = json.loads(words[-1])
    assert call["fun"] == "corosync.failover"
    return the_operator(world, call["given"])


CALLERS = (the_operator, the_orchestration, one_of_many)


# ---- what is compared


def plain(value):
    """A value without what differs by chance: seconds, times, who typed what."""
    if isinstance(value, dict):
        chance = ("time", "at", "by", "command", "pid", "seconds", "next", "delivery_s", "since")
        return {key: plain(row) for key, row in value.items() if key not in chance}
    if isinstance(value, (list, tuple)):
        return [plain(row) for row in value]
    if isinstance(value, str):
        value = value.replace(" \\\n", " ").replace(
            " cluster=prod", ""
        )  # a command that is folded; its cluster
        lines = [line for line in value.splitlines() if not line.startswith("  salt-run ")]
        return re.sub(r"\d+(\.\d+)? s\b", "_ s", " ".join(" ".join(lines).split()))
    return value


def after(world):
    """The journal, the nodes as they are, and what they were asked from the first change on."""
    journal = [data for tag, data in world.events if "/run/" in tag]
    nodes = {
        name: (daemon.links, daemon.version, daemon.local, daemon.cluster, daemon.hosts, daemon.published)
        for name, daemon in world.sim.daemons.items()
    }
    calls = itertools.dropwhile(lambda call: call[0] != "corosync.stage", world.calls)
    # each state of an orchestration looks again, since anything may have happened before it;
    # a failed run without a layout pings once more, to choose another;
    # the check for an outage goes by the clock
    looks = ("corosync.facts", "corosync.ping", "corosync.refresh_services", "pmxcfs.wait_writable")
    work = [call for call in calls if call[0] not in looks]
    return {"journal": plain(journal), "nodes": nodes, "calls": work, "reloads": world.nodes.reloads}


@contextlib.contextmanager
def cut():
    """A cluster whose vRack is down, and its master, for the block."""
    with pytest.MonkeyPatch.context() as patch, open_plain_world(THREE, dead={"vrack"}) as world:
        patch.setattr(state_comments, "COMMENT_WIDTH", wrapping.WIDTH)
        world.pillar["watch"] = {"failover": "degraded", "hold": 2}
        world.master_fields = {"command": "salt-run corosync.failover", "jid": JID}
        yield world


def played(fault, caller, given):
    with cut() as world:
        FAULTS[fault](world)
        ok, text = caller(world, given)
        return {"ok": ok, "text": plain(text)} | after(world)


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_every_caller_runs_and_records_the_same_failover(fault):
    first = played(fault, the_watch, {})
    begun = [row for row in first["journal"] if row["event"] == "begun"]
    given = {"skip": begun[0]["skip"]} if begun and begun[0]["skip"] else {}  # it finds out by itself
    rows = {caller.__name__: played(fault, caller, given) for caller in CALLERS}
    if begun:
        rows["the_watch"] = first
    assert begun or not rows["the_operator"]["ok"], "the watch acts where the bare command works"
    assert first["ok"] and given or fault != "the key is missing", "and where a node has to be skipped"
    assert rows["the_operator"]["journal"] and (rows["the_operator"]["ok"] or "yet" not in fault)
    for name, row in rows.items():
        for part, value in row.items():
            assert value == rows["the_operator"][part], (name, part)


def test_a_test_run_shows_the_first_phase_that_has_work():
    with cut() as world:
        rows = states_of(world, {}, test=True)
        assert [row["result"] for row in rows] == [None] * 6 and "corosync.step" not in world.called
        assert rows[0]["changes"]["diffs"] and rows[0]["changes"]["steps"] and not rows[5]["changes"]
        assert states_of(world, {})[0]["changes"]["steps"]
        for test in (True, False):
            assert [(row["result"], row["changes"]) for row in states_of(world, {}, test)] == [(True, {})] * 6


def test_a_state_runs_only_its_own_phase():
    with cut() as world:
        module = load_states(world, {})
        assert module.phase("1 links", "failover", "failover", carries_out="links")["changes"]["steps"]
        assert "corosync.step" in world.called and "pve_node.names" not in world.called
        last_word = " ".join(module.__context__[module.FAILOVER]["end"])
        assert "STOPPED HALF-WAY, not carried out: primary network, certificates" in last_word


@pytest.mark.parametrize("result", [False, True], ids=["a requisite failed", "left out by unless"])
def test_a_phase_that_was_blocked_stops_the_later_ones(result):
    with cut() as world:
        module = load_states(world, {})
        for phase in ("links", "primary network"):
            assert module.phase(phase, "failover", "failover", carries_out=phase)["result"]
        module.__running__ = {"corosync_run_|-3 certificates_|-3 certificates_|-phase": {"result": result}}
        row = module.phase("5 replication", "failover", "failover", carries_out="replication")
        assert row["result"] == ("pvesr.run_all" in world.called) == result
        assert result or row["comment"] == 'not carried out, because the phase "certificates" was not'


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, len(phases.PHASES)])
def test_the_backup_link_waits_for_the_last_phase_only_if_the_orchestration_has_it(count):
    with cut() as world:
        world.master_fields = {}  # the two runs need different IDs
        assert the_operator(world, {})[0]
        world.sim.dead.clear()
        world.settle()
        module = load_states(world, {})
        module.__lowstate__ = [{"carries_out": phase} for phase in phases.PHASES.values()][:count]
        links = []
        for chunk in module.__lowstate__:
            assert module.phase("state", "failback", "nominal", **chunk)["result"]
            links.append(len(world.sim.daemons["pve1"].links))
        assert links == ([1, 1] if count == 2 else [2, 2, 2, 2, 2, 1])


def test_phases_without_work_share_one_check_but_states_do_not():
    with cut() as world:
        assert the_operator(world, {})[0]
        looks = []
        for caller in (the_operator, the_orchestration):
            world.calls.clear()
            assert caller(world, {})[0]
            looks.append(sum(call[0] == "corosync.facts" for call in world.calls))
        assert looks == [2, len(phases.PHASES)]
