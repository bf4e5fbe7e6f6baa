"""docs/runbook.md: every command of it exists, and each orchestration takes the pillar that it is given."""

import ast
import json
import pathlib
import re
import shlex

import pytest

from lab.runbook import commands
from tests.support.printed_commands import SIDES, exists

REPO = pathlib.Path(__file__).resolve().parents[3]
PAGE = (REPO / "docs" / "runbook.md").read_text()
SECTIONS = dict(re.findall(r"^## (.+?)\n(.*?)(?=^## |\Z)", PAGE, re.M | re.S))
COMMANDS = [line for name in SECTIONS for line in commands(name)]
MASTERS = {"saltutil"}  # what Salt brings


def accepted():
    """The pillar keys of each orchestration, from the states of the master."""
    body = ast.parse((REPO / "_states" / "corosync_orch.py").read_text()).body
    values = {node.targets[0].id: node.value for node in body if isinstance(node, ast.Assign)}
    common = ast.literal_eval(values["COMMON"])
    table = {}
    for key, value in zip(values["PILLAR"].keys, values["PILLAR"].values):
        text = (
            ast.unparse(value)
            .replace("*COMMON", ", ".join(map(repr, common)))
            .replace("COMMON", repr(common))
        )
        table[key.value] = ast.literal_eval(text)
    return table


def test_every_situation_begins_with_a_command():
    assert len(SECTIONS) >= 12
    for name in SECTIONS:
        assert commands(name)[0].startswith("salt"), name


@pytest.mark.parametrize("command", COMMANDS)
def test_each_command_exists(command):
    words = shlex.split(command)
    if words[0] == "salt-run" and words[1] == "state.orchestrate":
        name = words[2].removeprefix("orch.")
        assert (REPO / "states" / "orch" / f"{name}.sls").is_file()
        given = json.loads(words[3].removeprefix("pillar=")) if len(words) > 3 else {}
        assert set(given) <= set(accepted()[name])
        return
    side = "_runners" if words[0] == "salt-run" else "_modules"
    call = next(word for word in words[1:] if re.fullmatch(r"[a-z_]+\.[a-z_]+", word))
    module, function = call.split(".")
    assert module in MASTERS or exists(side, module, function), command
    assert module in MASTERS or module in SIDES[side]


def test_every_line_of_the_table_leads_somewhere():
    for name in re.findall(r"\]\(#(.+?)\) \|", PAGE):
        assert name in {title.lower().replace(" ", "-") for title in SECTIONS}


def test_the_way_out_is_one_command():
    (command,) = commands("Quorum lost")
    assert command == "salt-run corosync.failover"


def test_a_console_gets_the_failover_before_status():
    """Without quorum, status takes seconds that HA's watchdog may not leave."""
    assert commands("Master cut off") == [
        "salt-call --local corosync.failover",
        "salt-call --local corosync.status",
    ]


def test_the_sections_that_screens_of_any_release_name_exist():
    assert {"Master cut off", "Addresses have changed", "Code differs"} <= set(SECTIONS)


def test_each_command_is_typed_in_the_lab():
    """``typed(lab, "Code differs", 0)`` types the first command of a section; the story has ``commands``."""
    files = [REPO / "lab" / "story.py", *(REPO / "tests" / "lab").rglob("test_*.py")]
    code = "".join(path.read_text() for path in files)
    calls = re.findall(r'\btyped\(\w+, "([^"]+)", (\d)|\bcommands\("([^"]+)"\)\[(\d)\]', code)
    done = {(name or other, int(number or place)) for name, number, other, place in calls}
    done |= {(name, 0) for name in re.findall(r'types\(\*commands\("([^"]+)"\)', code)}
    assert {commands(name)[number] for name, number in done} == set(COMMANDS)
