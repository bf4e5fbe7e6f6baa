"""A node's part in stepping back, with its programs replaced."""

import json
import math
from unittest import mock

import pytest
from pve_corosync import conf
from pve_corosync.node import files, process_group, step_back, subprocesses

from tests.support.simulator import simulation


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """``{command line: exit code or output}``; ``programs[None]`` lists the lines that have run."""
    answers = {None: []}

    def run(argv, timeout=None, data=None, kill=True):
        line = " ".join(map(str, argv))
        assert kill == ("cpg_join" not in line)
        answers[None].append(line)
        answer = next((answers[key] for key in answers if key and line.startswith(key)), "")
        answer = answer.pop(0) if isinstance(answer, list) else answer
        rc, out = (0, answer) if isinstance(answer, str) else (answer, "")
        return subprocesses.Result(rc=rc, out=out, err="", seconds=0)

    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(subprocesses, "run", run)
    monkeypatch.setattr(subprocesses, "run_all", lambda rows, **_: {key: run(rows[key]) for key in rows})
    (tmp_path / "etc/corosync").mkdir(parents=True)
    return answers


@pytest.mark.parametrize("is_busy", [False, True])
def test_a_stop_is_noted_until_the_start_and_kills_only_a_busy_daemon(programs, is_busy):
    programs["systemctl stop"] = [None if is_busy else 0, 0]
    step_back.stop_corosync()
    assert ("systemctl kill --signal=KILL corosync.service" in programs[None]) == is_busy
    assert step_back.is_noted()

    step_back.start_corosync()
    assert "systemctl start --no-block corosync-qdevice.service" in programs[None]
    assert not step_back.is_noted()


@pytest.mark.parametrize("state", ["active", "inactive"])
def test_facts_from_before_the_stop_do_not_delete_its_note(programs, state):
    step_back.stop_corosync()
    programs["systemctl show"] = f"ActiveState={state}\n"
    assert step_back.renew_note(mock.Mock(quorate=False))
    assert step_back.renew_note(mock.Mock(quorate=True, writable=True)) == (state == "inactive")


def test_an_announced_stop_keeps_another_out_only_for_a_while(programs):
    with mock.patch.object(step_back, "time") as clock:
        clock.monotonic.side_effect = [100, 105 + step_back.CLAIM_S, 107 + step_back.CLAIM_S]
        assert not step_back.claim_stop(["pve3"], 6)
        assert step_back.claim_stop(["pve2"], 6) == {"is_contested": True}
        assert not step_back.claim_stop(["pve2"], 6)


def test_only_the_backup_with_the_digest_is_restored(programs):
    for data in (b"first", b"second"):
        files.back_up(files.LOCAL_COPIES, data)
    files.replace(files.path(files.LOCAL_CONF), b"third")
    step_back.restore_file(files.sha256(b"unknown"))
    assert files.read(files.path(files.LOCAL_CONF)) == b"third"
    step_back.restore_file(files.sha256(b"first"))
    assert files.read(files.path(files.LOCAL_CONF)) == b"first"


@pytest.mark.parametrize("state", ["active", "inactive"])
def test_a_failed_write_reports_the_peers_of_a_running_daemon_that_does_not_answer(programs, state):
    sim = simulation.Sim({0: "vrack"}, ("pve1", "pve2", "pve3"))
    files.replace(files.path(files.LOCAL_CONF), sim.daemons["pve1"].local.encode())
    links = sim.daemons["pve1"].links[0]
    programs["systemctl show"] = f"ActiveState={state}\n"
    programs["corosync-cmapctl"] = programs["corosync-quorumtool"] = None
    programs["ip "] = json.dumps([])
    programs["corosync-qdevice-tool"] = "State:\t\tConnected\n"

    def count(received):
        rows = f"    lo: 9{' 0' * 15}\n  eno1:{received} 1 0 0 0 0 0 0 700 1 0 0 0 0 0 0\n"
        files.ensure_folder(files.path("/proc/net"))
        files.replace(files.path("/proc/net/dev"), rows.encode())

    def hang(*_args, **_kwargs):
        count(10**9)
        raise files.Failed("late")

    count(0)
    with (
        mock.patch.object(step_back.cluster_file, "wait_writable", hang),
        mock.patch.object(
            step_back.ping, "ping_all", return_value={links["pve2"]: True, links["pve3"]: None}
        ),
    ):
        peers = {"reaches": ["pve2"], "has_met": [], "membership": []}
        evidence = peers | {"reaches_arbiter": True, "busy_cards": ["eno1"]} if state == "active" else {}
        assert step_back.try_write(1) == {"can_write": False} | evidence


@pytest.mark.parametrize(
    ("age", "due_s", "passes_now", "waited", "can_write"),
    [
        pytest.param(8, -3, False, 0, False, id="it has hung long enough"),
        pytest.param(2, -3, False, 4, False, id="it gets the rest of its time"),
        pytest.param(8, 3, False, 3, False, id="the stall is not due yet"),
        pytest.param(8, -3, True, 0, True, id="its job was killed"),
        pytest.param(step_back.EARLY_S, -3, False, 0, True, id="it is over"),
        pytest.param(8, None, False, 0, True, id="the caller wants a test of its own"),
    ],
)
def test_an_early_write_that_still_hangs_serves_as_the_test(
    programs, age, due_s, passes_now, waited, can_write
):
    now = [100.0]
    clock = mock.Mock(monotonic=lambda: now[-1], sleep=lambda seconds: now.append(now[-1] + seconds))
    files.write_json(files.path(step_back.EARLY), 100 - age)
    with (
        mock.patch.object(step_back, "time", clock),
        mock.patch.object(
            step_back.etc_pve_client, "why_no_write", return_value="" if passes_now else "late"
        ),
        mock.patch.object(step_back.cluster_file, "wait_writable"),
    ):
        assert step_back.try_write(6, due_s)["can_write"] == can_write
    assert now[-1] - 100 == pytest.approx(waited, abs=0.11)


@pytest.mark.parametrize("error", [None, files.Failed("late")])
def test_an_early_write_is_noted_only_while_it_waits(programs, error):
    notes = []

    def write(*_args, **_options):
        notes.append(files.read_json(files.path(step_back.EARLY)))
        if error:
            raise error

    with mock.patch.object(step_back.cluster_file, "wait_writable", write):
        step_back.begin_write()
    assert notes[0] and files.read_json(files.path(step_back.EARLY)) is None


def test_a_failed_write_reports_the_membership_by_name(programs):
    sim = simulation.Sim({0: "vrack"}, ("pve1", "pve2", "pve3"))
    files.replace(files.path(files.LOCAL_CONF), sim.daemons["pve1"].local.encode())
    ids = {name: row["nodeid"] for name, row in conf.parse(sim.daemons["pve1"].local).nodes().items()}
    programs["systemctl show"] = "ActiveState=active\n"
    programs["corosync-quorumtool"] = "Quorate: Yes\n"
    with (
        mock.patch.object(step_back.corosync, "quorum", return_value={"members": [ids["pve1"], ids["pve3"]]}),
        mock.patch.object(step_back.cluster_file, "wait_writable", side_effect=files.Failed("late")),
    ):
        assert step_back.try_write(1)["membership"] == ["pve1", "pve3"]


@pytest.mark.parametrize(
    ("earlier", "has_met"),
    [({"pve2": 5, "pve3": 9}, ["pve2"]), ({}, [])],
    ids=["a link was up meanwhile", "the daemon gave no answer at first"],
)
def test_a_failed_write_reports_the_peers_to_which_corosync_has_sent_meanwhile(programs, earlier, has_met):
    def build_links(counts):
        return {peer: {0: {"connected": False, "data_packets": count}} for peer, count in counts.items()}

    programs["systemctl show"] = "ActiveState=active\n"
    later = build_links({"pve2": 40, "pve3": 9})
    with (
        mock.patch.object(step_back.daemon, "parse_links", side_effect=[build_links(earlier), later, later]),
        mock.patch.object(step_back.cluster_file, "wait_writable", side_effect=files.Failed("late")),
    ):
        test = step_back.try_write(1, due_s=0)
    assert (test["reaches"], test["has_met"]) == ([], has_met)


NODELIST = "nodelist {\n" + "".join(f"node {{\nname: pve{n}\nnodeid: {n}\n}}\n" for n in (1, 2, 3)) + "}\n"


def list_repairs(programs, hangs_s, listed=(4, 7), node="pve1", **request):
    """Return ``(second, repair)`` for a test of 15 s on a node whose writes hang for some seconds."""
    files.replace(files.path(files.LOCAL_CONF), NODELIST.encode(), None)
    programs["corosync-quorumtool"] = "Quorate: Yes\n"
    programs["corosync-cpgtool"] = "GRP_NAME,PID,NODEID\n" + "".join(f"pve_dcdb_v1,99,{n}\n" for n in listed)
    now, repairs = 0, []

    def wait_writable(seconds, is_large):
        nonlocal now
        words = ("force_gather", "cpg_join")
        repairs.extend((now, word) for line in programs[None] for word in words if word in line)
        programs[None].clear()
        now += seconds
        if now < hangs_s:
            raise files.Failed("late")

    with (
        mock.patch.object(step_back, "time", mock.Mock(monotonic=lambda: now)),
        mock.patch.object(step_back.corosync, "quorum", return_value={"members": [4, 7]}),
        mock.patch.object(step_back.cluster_file, "wait_writable", wait_writable),
        mock.patch.object(files, "host", return_value=node),
    ):
        assert step_back.try_write(15, **request) == {"can_write": True}
    return repairs


def test_a_departed_node_is_dropped_from_the_process_group_which_is_then_synchronized(programs):
    assert list_repairs(programs, 4, listed=(4, 7, 12)) == [(3, "force_gather"), (3, "cpg_join")]


def test_after_a_stop_a_pmxcfs_that_still_hangs_is_synchronized_once(programs):
    assert list_repairs(programs, 10, is_after_stop=True) == [(9, "force_gather"), (9, "cpg_join")]


def test_only_the_first_nodes_get_a_turn_so_that_no_answer_comes_late():
    nodes = [f"pve{number}" for number in range(1, 7)]
    assert [process_group.find_turn_s(name, nodes) for name in nodes] == [0, 0.5, 1, 1.5, math.inf, math.inf]


def test_a_later_node_forms_the_membership_in_its_turn_unless_the_first_has_helped(programs):
    assert list_repairs(programs, 12, node="pve3", is_after_stop=True)[0] == (10, "force_gather")
    assert list_repairs(programs, 9.5, node="pve3", is_after_stop=True) == []


def test_the_group_is_left_alone_without_a_stop_and_while_corosync_may_still_form_its_membership(programs):
    assert list_repairs(programs, 10) == []
    assert list_repairs(programs, 8, is_after_stop=True) == []


def test_a_pmxcfs_that_answers_no_read_makes_no_other_node_wait_for_it(programs):
    programs["stat"] = None
    assert list_repairs(programs, 10, is_after_stop=True) == [(9, "force_gather")]  # which changes no group
