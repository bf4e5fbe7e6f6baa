"""The table of finding codes, and the page that is made of it."""

import importlib.util
import pathlib
import re

from pve_corosync import findings
from pve_corosync.findings import refusal
from pve_corosync.messages import format_message

from tests.support.builders.plain_findings import finding

ROOT = pathlib.Path(__file__).resolve().parents[3]
WORDS = {"minion": "m2", "skip": ""}


def test_a_finding_takes_its_defaults_from_the_table():
    item = findings.found("node-silent", node="pve2", words=WORDS, remedy="look")
    assert item == {
        "code": "node-silent",
        "severity": "error",
        "text": format_message("node-silent", node="pve2", minion="m2"),
        "data": {"node": "pve2"},
        "remedy": "look",
        "forceable": False,
    }


def test_severity_and_forceable_can_be_given():
    item = findings.found("node-silent", node="pve2", words=WORDS, severity="info", forceable=True)
    assert (item["severity"], item["forceable"]) == ("info", True)


def test_the_data_of_a_finding_is_a_copy():
    data = {"node": "pve1"}
    item = findings.found("node-silent", words=WORDS, **data)
    data["node"] = "pve2"
    assert item["data"] == {"node": "pve1"}


def test_only_forceable_errors_can_be_forced():
    hard, soft = finding("node-silent", "x"), finding("pve-not-mounted", "x")
    warning = finding("names-differ", "x")
    found = [hard, soft, warning]
    assert findings.errors(found) == [hard, soft]
    assert findings.errors(found, force=["pve-not-mounted", "node-silent"]) == [hard]


def test_force_is_checked():
    assert findings.check_force(["pve-not-mounted"]) == []
    told = [item["data"] for item in findings.check_force(["node-silent", "pve-not-monted"])]
    assert [data["value"] for data in told] == ["node-silent", "pve-not-monted"]
    assert all("pve-not-mounted" in data["allowed"] for data in told)


def test_ordered_puts_errors_first_and_drops_duplicates():
    info, error, warning = (finding(code, "x") for code in ("qdevice", "node-silent", "names-differ"))
    assert findings.ordered([info, warning, error, dict(error)]) == [error, warning, info]


def test_the_table_has_no_fault():
    rows = [row for of in findings.TABLE.values() for row in of]
    assert len(rows) == len(findings.CODES), "each code stands in it once"
    for code, severity, _forceable, title, _source in rows:
        assert re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", code), f"{code!r} is not kebab-case"
        assert severity in findings.SEVERITIES and title, code


def test_the_pages_are_what_the_code_says():
    spec = importlib.util.spec_from_file_location("make_rules", ROOT / "scripts" / "make_rules.py")
    maker = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(maker)
    for path, made in maker.PAGES.items():
        page = path.read_text(encoding="utf-8")
        assert page == made(page), "run: python3 scripts/make_rules.py"


def test_lost_redundancy_alarms_and_an_optional_link_does_not():
    lost = finding("redundancy-lost", "link 0 is dead")
    odd = finding("cluster-name-odd", "x")
    assert findings.alarms([odd, lost]) == [lost]
    assert findings.alarms([odd, lost | {"severity": "info"}]) == []


def test_the_headline_of_a_refusal_names_its_reason_and_fits():
    assert refusal([]) == "refused, nothing was changed"
    short = finding("code-differs", "pve2 has other code")
    assert refusal([short]) == "refused, nothing was changed: pve2 has other code"
    assert refusal([short], force=["code-differs"]) == "refused, nothing was changed"
    text = refusal([finding("code-differs", "word " * 60)])
    assert text.endswith("word …") and len(text) < 160
