"""The manual: its pillars, failovers, SLS files and report keys are the product's."""

import ast
import json
import re
from pathlib import Path

import pytest
import yaml
from pve_corosync import findings
from pve_corosync.pillar.config import load_config

from lab.runbook import commands, read_section
from tests.compat import releases
from tests.support.manual_commands import read_commands
from tests.support.simulator.network_designs import DESIGNS, build_site

REPO = Path(__file__).resolve().parents[3]
DOCS = REPO / "docs"
#: The design behind each example of pillar.md, in the page's order.
EXAMPLES = ("guide", "rented, private migration", "home lab, cable as link 1", "minimum", "recommended")


def read_yaml_blocks(text):
    return [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", text, re.S)]


def read_rows(text):
    """Return the cells of all table rows, without the headers."""
    bodies = re.findall(r"^\| --- .*\n((?:\|.*\n)+)", text, re.M)
    return [line.strip("| ").split(" | ") for line in "".join(bodies).splitlines()]


def test_the_readme_installs_with_the_four_commands_that_the_lab_types():
    assert read_commands("README.md")["Install"] == commands("Four commands", "install.md")


def test_the_readme_shows_the_three_main_uses_that_the_lab_types():
    failover, rebuild, failback, orchestration = read_commands("README.md")["The three main uses"]
    assert failover in commands("Quorum lost")
    assert orchestration in commands("Fail over", "uses.md")
    assert rebuild in commands("Rebuild a node", "uses.md")
    assert failback in commands("Network down with quorum")


def test_the_pillar_of_the_readme_loads():
    (pillar,) = read_yaml_blocks((REPO / "README.md").read_text())
    assert set(load_config(pillar["corosync"]).layouts) == {"nominal", "degraded"}


@pytest.mark.parametrize("name", EXAMPLES)
def test_status_names_the_failovers_of_a_network_design(name):
    sections = (DOCS / "pillar.md").read_text().split("\n### ")[1:]
    assert len(sections) == len(EXAMPLES)
    section = sections[EXAMPLES.index(name)]
    rows = read_rows(section)
    assert len(rows) >= 2
    with build_site(DESIGNS[name], 2) as site:
        (layouts,) = read_yaml_blocks(section)
        site.pillar["layouts"] = layouts
        assert site.status()["verdict"]["kind"] == "healthy"
        traffic = site.traffic()
        for down, stops, failover in rows:
            site.sim.dead = set(down.split(", "))
            stopped = [] if site.has_quorum() else ["quorum"]
            stopped += [user for user in ("names", "migration") if traffic[user] in site.sim.dead]
            assert stops == (", ".join(stopped) or "nothing")
            layouts = re.findall(r"`(.+)`", failover)
            commands = [
                f"salt-run corosync.failover {layout}".removesuffix(" degraded") for layout in layouts
            ]
            assert site.status()["verdict"]["command"] == "".join(commands)


def test_the_keys_for_programs_are_in_the_recorded_interface():
    reports = json.loads((REPO / "tests/compat/interface.json").read_text())["reports"]
    section = (DOCS / "programs.md").read_text().split("## Keys of reports")[1].split("\n## ")[0]
    rows = [[re.findall(r"`(.+?)`", cell) for cell in row] for row in read_rows(section)]
    assert len(rows) > 10
    for names, keys in rows:
        for name in names:
            found = [paths for situation, paths in reports.items() if situation.split("_")[0] == name]
            wanted = keys if found else [f"{name}.{key}" for key in keys]
            assert set(wanted) <= set().union(*(found or reports.values())), name


def test_the_way_back_names_the_previous_release():
    previous = re.findall(r"^## (\S+)", (DOCS / "changelog.md").read_text(), re.M)[1]
    assert f"{previous}, with `git checkout {releases.PREVIOUS}`" in (DOCS / "upgrade.md").read_text()


def test_the_reference_has_the_pillar_keys_that_each_orchestration_accepts():
    source = ast.parse((REPO / "_states/corosync_orch.py").read_text())
    constants = {}
    for node in source.body:
        if isinstance(node, ast.Assign) and node.targets[0].id in ("COMMON", "PILLAR"):
            constants[node.targets[0].id] = eval(ast.unparse(node.value), constants)
    listed = {
        name.strip("`").removeprefix("orch."): set(re.findall(r"`(\w+)`", " ".join(keys)))
        for name, _purpose, *keys in read_rows(read_section("Orchestrations", "states.md"))
    }
    assert listed == {name: set(keys) for name, keys in constants["PILLAR"].items()}


def test_the_findings_page_explains_every_code_once():
    rows = read_rows((DOCS / "rules.md").read_text())
    listed = [(code.strip("`"), "forceable" in severity, meaning) for code, severity, meaning in rows]
    assert sorted(listed) == sorted(
        (code, row["forceable"], row["title"]) for code, row in findings.CODES.items()
    )


def test_the_page_of_the_states_has_a_row_for_every_sls_file():
    listed = {row[0].strip("`") for row in read_rows((DOCS / "states.md").read_text())}
    files = {f"reactor/{path.name}" for path in REPO.glob("states/reactor/*.sls")}
    for folder in ("corosync", "orch"):
        files |= {f"{folder}.{path.stem}" for path in REPO.glob(f"states/{folder}/*.sls")}
    assert listed == files - {"corosync.init"}


@pytest.mark.parametrize("page", ["architecture.md", "salt-internals.md"])
def test_the_source_files_that_a_page_names_exist(page):
    paths = re.findall(r"`(\w+/[\w/*]+\.(?:py|sls))`", (DOCS / "dev" / page).read_text())
    assert len(paths) > 20
    missing = []
    for path in paths:
        if not any(REPO.glob(path)) and not any((REPO / "_utils/pve_corosync").rglob(path)):
            missing.append(path)
    assert missing == []
