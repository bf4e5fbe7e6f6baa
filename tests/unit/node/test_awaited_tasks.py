"""Which processes of a node a move of the names waits for."""

import pytest
from pve_corosync.cluster import response_schemas, task_wait
from pve_corosync.node import files, subprocesses, tasks
from pve_corosync.node.awaited_tasks import list_awaited_tasks
from pve_corosync.node.processes import ProcessTable

from tests.support.fakes import fake_dpkg
from tests.support.fakes.fake_proc import add_process

PLANNED = task_wait.choose_kinds(True, ())
WORK = (
    "vzdump qmmove move_volume qmsnapshot qmdelsnapshot qmclone qmrestore auth-realm-sync unheard-of".split()
)


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(subprocesses, "output", lambda command: "")  # ss lists no connection
    return tmp_path


def add_task(root, task_type):
    upid = f"UPID:pve2:00001267:0A:6B000000:{task_type}:100:root@pam:"
    add_process(root, 4711, [f"task {upid}"])
    return upid


@pytest.mark.parametrize("task_type", WORK)
def test_only_a_planned_move_waits_for_any_task(root, task_type):
    upid = add_task(root, task_type)
    assert list_awaited_tasks(PLANNED) == [{"kind": "task", "guest": "100", "task": upid}]
    assert tasks.has_work(ProcessTable())
    assert list_awaited_tasks(task_wait.choose_kinds(False, ())) == []
    assert list_awaited_tasks(["startall", "migration"]) == [], "a master of 0.11.0 would reject its kind"


@pytest.mark.parametrize(("task_type", "kind"), [("startall", "startall"), ("qmigrate", "migration")])
def test_a_task_with_a_kind_of_its_own_is_listed_once(root, task_type, kind):
    add_task(root, task_type)
    assert [row["kind"] for row in list_awaited_tasks(PLANNED)] == [kind]


@pytest.mark.parametrize("task_type", ["vncproxy", "termproxy"])
def test_no_move_waits_for_a_console(root, task_type):
    add_task(root, task_type)
    assert list_awaited_tasks(PLANNED) == [] and not tasks.has_work(ProcessTable())


def test_a_planned_move_waits_for_apt_but_not_for_what_it_has_left(root):
    fake_dpkg.write_database(root, {"proxmox-kernel": "half-configured"})
    with fake_dpkg.hold_lock(root) as pid:
        work, error = response_schemas.checked(list_awaited_tasks(PLANNED), [response_schemas.AWAITED_TASK])
        assert not error and tasks.has_work(ProcessTable())
    (text,) = task_wait.describe_tasks({"pve2": work})
    assert str(pid) in text and "pve2" in text
    assert list_awaited_tasks(PLANNED) == [] and not tasks.has_work(ProcessTable())
