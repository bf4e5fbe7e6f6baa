"""corosync.about: the commands, the version of each node, and the folders."""

import ast
import pathlib
from types import SimpleNamespace

import pve_corosync
from pve_corosync import render
from pve_corosync.adapters import installation, lookup
from pve_corosync.render import master_screens, wrapping

REPO = pathlib.Path(__file__).resolve().parents[3]
ANSWERS = {
    "pve1": {"return": {"version": "0.4.0"}},
    "pve2": {"return": {"version": "0.4.0"}},
    "pve3": {"return": "'corosync.project_version' is not available."},
    "pve4": {"return": {"version": 4}},
}


def test_every_command_that_a_person_types_is_listed():
    offered = set()
    for path in (REPO / "_runners").glob("*.py"):
        for node in ast.parse(path.read_text()).body:
            marks = [getattr(mark, "id", "") for mark in getattr(node, "decorator_list", ())]
            if "public" in marks and "internal" not in marks:
                offered.add(node.name)
    listed = " ".join(master_screens.TASKS.values()).split()
    assert len(offered) > 20 and sorted(listed) == sorted(offered - {"about", "watch_look"})


def test_a_checkout_has_its_files_beside_its_states():
    found = installation.describe({"file_roots": {"base": ["/nowhere", str(REPO / "states")]}})
    assert (found["version"], found["manual"]) == (pve_corosync.__version__, str(REPO / "docs"))
    assert all(pathlib.Path(found[key]).is_file() for key in ("alerts", "example", "reactors"))


def test_each_node_has_a_version_or_a_reason_and_all_fits_one_screen(tmp_path):
    minions = {f"pve{number}": "prod" for number in range(1, 6)}
    lookup.put(str(tmp_path), lookup.FILE, minions)
    master = SimpleNamespace(
        opts={},
        state_dir=lambda: str(tmp_path),
        accepted=lambda target, kind: set(minions),
        publish=lambda ids, function, kwarg, wait: ANSWERS,
        collect_inputs=list,
    )
    nodes = installation.query_node_versions(master)
    assert [row["version"] or row["problem"] for row in nodes.values()] == [
        *("0.4.0", "0.4.0"),
        *("old", "error", "unreachable"),
    ]
    folders = {
        "version": "0.4.0",
        "code": "/c",
        "states": "/s",
        "manual": "/m",
        "alerts": "/a",
        "example": "/e",
    }
    lines = render.format_report({"do": "about", "salt": "3008.6", "nodes": nodes} | folders)
    assert any(line.endswith("pve1, pve2: 0.4.0") for line in lines)
    assert len(lines) <= 24 and max(map(len, lines)) <= wrapping.WIDTH
