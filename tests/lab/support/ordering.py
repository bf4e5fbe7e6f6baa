"""The order of the lab tests, and which of them one worker must run together.

A worker passes once through the tests with labs of their own, those of three shared nodes, and those of two.
Within each kind the longest come first, so that no worker is left alone with a long one at the end.
"""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

import pytest

SHARED_LABS = ("booted_three", "booted_lab")
#: the seconds of a test that has never passed on this machine, by its file.
GUESSES = {
    "test_ceph.py": 200,
    "test_faults.py": 5,
    "test_labs.py": 10,
    "test_main_uses.py": 300,
    "test_measurement.py": 200,
    "test_ordinary_installation.py": 150,
    "test_reboot_ha.py": 300,
    "test_recommended.py": 400,
    "test_relapse.py": 120,
    "test_story.py": 200,
    "test_upgrade.py": 250,
    "test_watch.py": 120,
}
USUAL_S = 60


class Unit(NamedTuple):
    """What a worker gets at a time: one test, or with ``test=None`` all that share a fixture of the file."""

    lab: int
    path: Path
    test: str | None


def rank_lab(item: pytest.Function) -> int:
    """Return 0 for a test without a shared lab, 1 for one on three shared nodes, and 2 on two."""
    if "lab_pool" not in item.fixturenames:
        return 0
    return 1 if "booted_three" in item.fixturenames else 2


def has_file_fixture(item: pytest.Function) -> bool:
    """Return whether a test builds on what its file sets up once, such as a lab of its own or the watch."""
    definitions = item._fixtureinfo.name2fixturedefs
    return any(found[-1].scope == "module" for name, found in definitions.items() if name not in SHARED_LABS)


def sort_into_units(items: list[pytest.Function], durations: dict[str, float]) -> list[list[pytest.Function]]:
    """Return the tests of each unit, in the order of the units.

    The units of a file stay next to each other, because a shared lab is renewed for each file. Those that
    share a fixture are the file's last, because that fixture lasts until the worker leaves the file.
    """
    units = defaultdict(list)
    seconds = defaultdict(float)
    for item in items:
        unit = Unit(rank_lab(item), item.path, None if has_file_fixture(item) else item.nodeid)
        units[unit].append(item)
        seconds[unit] += durations.get(item.nodeid, GUESSES.get(item.path.name, USUAL_S))
    longest = defaultdict(float)
    for unit in units:
        longest[unit.lab, unit.path] = max(longest[unit.lab, unit.path], seconds[unit])

    def rank(unit: Unit) -> tuple:
        return unit.lab, -longest[unit.lab, unit.path], unit.path, unit.test is None, -seconds[unit]

    return [units[unit] for unit in sorted(units, key=rank)]
