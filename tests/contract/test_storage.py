"""Our inventory of volumes and our way of ending a receive, on Debian 13's OpenZFS and LVM.

The lab's stand-in for ``zfs`` must give the same results.
"""

import json
import os
import sys
from pathlib import Path

import pytest

from lab import host, pve
from lab.patience import patient
from lab.shell import run
from tests.contract import debian_vm

PROGRAM = Path(__file__).with_name("_storage_node.py")
BASE = "__replicate_100-0_1000__"
NEXT = "__replicate_100-0_2000__"
PLAIN = {"synced": None, "is_written": False}
REPLICA = {"synced": 1000, "is_written": False}
WRITTEN = {"synced": 1000, "is_written": True}
RECEIVING = {"is_receiving": True}

#: ``{name: (a scenario of the program with its arguments, what it must see)}``
REPLICATION = {
    "a write to a replica shows, also behind a snapshot": (
        ["use_replica"],
        {"untouched": REPLICA, "written": WRITTEN, "snapshotted": WRITTEN, "absent pool": None},
    ),
    "a stranded receiver blocks the job, and then rolls an open disk back": (
        ["lose_connection"],
        {
            "inventory": REPLICA | RECEIVING,
            "next send": "cannot receive incremental stream: dataset is busy",
            "deleting the base": f"cannot destroy 'rpool/data/vm-100-disk-0@{BASE}': "
            "snapshot has dependent clones",
            "disk": ["base", [BASE]],
        },
    ),
    "a guest keeps its writes if we end the receiver": (
        ["end_under_guest", BASE],
        {"before": REPLICA | RECEIVING, "after": WRITTEN, "disk": ["guest", [BASE]]},
    ),
    "a guest keeps its writes if we end the receiver in its second snapshot": (
        ["end_under_guest", "manual"],
        {"before": WRITTEN | RECEIVING, "after": WRITTEN, "disk": ["guest", [BASE, "manual"]]},
    ),
    "an increment that we ended can be sent again": (
        ["end_and_repeat", BASE],
        {"next send": "", "disk": ["next", [BASE, "manual", NEXT]]},
    ),
    "an increment that we ended in its second snapshot can be sent again": (
        ["end_and_repeat", "manual"],
        {"next send": "", "disk": ["next", [BASE, "manual", NEXT]]},
    ),
    "half a first copy is no volume, and vanishes if we end it": (
        ["interrupt_first_copy", "", True],
        {"inventory": None, "disk": None},
    ),
    "a first copy keeps its whole snapshots if we end it": (
        ["interrupt_first_copy", "manual", True],
        {"inventory": PLAIN | RECEIVING, "disk": ["manual", ["manual"]]},
    ),
    "a first copy is destroyed if its connection ends": (
        ["interrupt_first_copy", "manual", False],
        {"inventory": PLAIN | RECEIVING, "disk": None},
    ),
    "an import without data destroys a newer volume of its name if its connection ends": (
        ["repeat_migration", False],
        {"repeat": "", "disk": None},
    ),
    "a newer volume stays if we end an import before its first data": (
        ["repeat_migration", True],
        {"repeat": "", "disk": ["base", [BASE]]},
    ),
}
#: the lab has no stand-in for the further ones.
CASES = REPLICATION | {
    "a replica that QEMU has open is rolled back, with the writes in the page cache": (
        ["roll_back_under_qemu"],
        {"untouched": False, "written": True, "rolled back": False, "disk": ["base", [BASE]]},
    ),
    "a write to a subvolume shows": (["use_subvolume"], {"untouched": REPLICA, "written": WRITTEN}),
    "an exported pool is importable, not empty": (
        ["export_pool"],
        {"imported": [[], {}], "exported": [["tank"], None]},
    ),
    "a missing volume group or thin pool is not empty": (
        ["create_logical_volumes"],
        {
            "no group": None,
            "empty group": {},
            "thick": {"local-zfs:vm-100-disk-0": PLAIN},
            "no thin pool": None,
            "thin": PLAIN,
            "inactive": PLAIN,
        },
    ),
}


def select_scenarios(request):
    """Return ``{name: scenario}`` of the selected tests that use a fixture."""
    items = [item for item in request.session.items if request.fixturename in item.fixturenames]
    names = [item.callspec.params["name"] for item in items]
    return {name: CASES[name][0] for name in names}


@pytest.fixture(scope="module")
def seen_on_debian(request, tmp_path_factory):
    scenarios = select_scenarios(request)
    data = {"is_real": True, "standins": "/project/standins", "scenarios": [*scenarios.values()]}
    scratch = tmp_path_factory.mktemp("vm")
    results = debian_vm.run_program(debian_vm.STORAGE, PROGRAM, data, scratch, timeout=patient(600))
    return dict(zip(scenarios, results, strict=True))


@pytest.fixture(scope="module")
def seen_on_standin(request):
    scenarios = select_scenarios(request)
    data = {"is_real": False, "standins": str(pve.STANDINS), "scenarios": [*scenarios.values()]}
    mount = 'mount -t tmpfs none /var/lib && mount -t tmpfs none /run && exec "$@"'
    command = ["unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", mount, "sh"]
    command += ["env", f"PATH={pve.STANDINS}:{os.environ['PATH']}", f"PYTHONPATH={host.REPO}/_utils"]
    done = run([*command, sys.executable, PROGRAM], stdin=json.dumps(data), timeout=patient(60))
    return dict(zip(scenarios, debian_vm.parse_results(done.stdout), strict=True))


@pytest.mark.nightly
@pytest.mark.timeout(10_800)
@pytest.mark.parametrize("name", CASES)
def test_the_storage_contract_holds_on_debian(name, seen_on_debian):
    assert seen_on_debian[name] == CASES[name][1]


@pytest.mark.parametrize("name", REPLICATION)
def test_the_storage_contract_holds_on_the_stand_in(name, seen_on_standin):
    assert seen_on_standin[name] == CASES[name][1]
