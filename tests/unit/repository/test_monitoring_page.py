"""docs/monitoring.md names every event that the code fires, and no other."""

import ast
import pathlib
import re

import yaml
from pve_corosync.history import journal, leftovers

from tests.support.source_trees import nodes

REPO = pathlib.Path(__file__).resolve().parents[3]
PAGE = (REPO / "docs/monitoring.md").read_text(encoding="utf-8")
CODE = [*(REPO / "_utils/pve_corosync").rglob("*.py"), *(REPO / "_runners").glob("*.py")]
#: what stands for a number or a text in the names of events.
HOLES = {"number": "N", "step.number": "N", "row['text']": "PART"}


def name_of(node):
    """The name of an event as the page has it, None where it is made elsewhere."""
    if isinstance(node, ast.Constant):
        return node.value
    if isinstance(node, ast.Name) and node.id == "OUTAGE":
        return journal.OUTAGE
    if isinstance(node, ast.Attribute) and node.attr == "INCONCLUSIVE":
        return journal.INCONCLUSIVE
    if isinstance(node, ast.Name) and node.id in ("REBOOT_BEGINS", "REBOOTED"):
        return getattr(leftovers, node.id)
    if isinstance(node, ast.JoinedStr):
        parts = [
            part.value if isinstance(part, ast.Constant) else HOLES[ast.unparse(part.value)]
            for part in node.values
        ]
        return "".join(parts)
    return None


def fired():
    for path in CODE:
        for node in nodes(path):
            if isinstance(node, ast.Call) and node.args:
                # backend.write_journal("x"), or quietly(backend.write_journal, "x")
                for called, given in zip([node.func, *node.args], node.args):
                    name = called.attr if isinstance(called, ast.Attribute) else getattr(called, "id", "")
                    if name in ("note", "write_journal") and (event := name_of(given)):
                        yield event


def test_every_event_of_a_run_is_on_the_page():
    table = PAGE.split("### Of a run", 1)[1].split("\n### ", 1)[0]
    events = set(fired())
    assert len(events) > 10, "the calls were found"
    assert set(re.findall(r"^\| `([^`]+)` \|", table, re.MULTILINE)) - {"event"} == events


def test_the_file_for_the_master_has_every_reactor():
    entries = yaml.safe_load((REPO / "docs/pve-corosync.conf").read_text(encoding="utf-8"))["reactor"]
    named = {name for entry in entries for names in entry.values() for name in names}
    assert named == {f"salt://reactor/{path.name}" for path in (REPO / "states/reactor").iterdir()}
