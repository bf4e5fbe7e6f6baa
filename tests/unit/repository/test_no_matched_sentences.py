"""No decision depends on a sentence: rewording a message must never change what the code does.

Sentences are matched only by the parsers of other programs' output, and for the stored signature of a
layout record. The colours of a terminal are a highlighter over finished lines; the last test keeps its
phrases in step with the messages.
"""

import ast
import functools
import re

import pytest
from pve_corosync import render
from pve_corosync.messages import MESSAGES

from tests.support.package_layout import CORE, REPO
from tests.support.source_trees import nodes, tree

SOURCES = sorted(REPO.glob("_[a-z]*/**/*.py"))
#: the code that may match sentences
PARSERS = (
    "tools",
    "conf",
    "cluster/layouts/layout_record.py",
    "adapters/salt_pillar.py",
    "adapters/terminal.py",
)
#: codes that contain a space; reports and journals have them, so they are never reworded
CODES = {
    *("broken off", "not true", "under way"),  # results
    *("primary network", "backup link", "exit checklist", "quorum device", "link timers"),  # phases
    "going back",  # an event
    *("links connected", "cluster file system"),  # items of the checklist
    *("reboot begins", "maintenance begins", "maintenance ended", "the layout is active"),  # events
    "left alone",  # what was done to a service
}
MATCHERS = {
    *("startswith", "endswith", "removeprefix", "removesuffix", "partition", "rpartition", "split", "rsplit"),
    *("find", "rfind", "compile", "search", "match", "fullmatch", "findall", "finditer"),
}
FORMATTERS = {"message", "format_message"}
PROSE = re.compile(r"[A-Za-z]{2}[,:;]? [a-z]{2}|^ [a-z]+ $")


def get_name(node):
    return getattr(node, "id", None) or getattr(node, "attr", None)


def qualify(node):
    """Return ``NAME`` or ``module.NAME`` for an expression that may be a constant."""
    return f"{get_name(node.value)}.{node.attr}" if isinstance(node, ast.Attribute) else get_name(node)


def list_literals(node):
    """Return the strings of a literal, of an f-string, or of a tuple, list or set of them."""
    if isinstance(node, ast.Constant):
        return [node.value] if isinstance(node.value, str) else []
    parts = node.values if isinstance(node, ast.JoinedStr) else getattr(node, "elts", ())
    return [text for part in parts for text in list_literals(part)]


def list_constants(module):
    """Return ``{name: strings}`` for the assignments at the top level of a module."""
    assignments = [node for node in module.body if isinstance(node, (ast.Assign, ast.AnnAssign))]
    return {
        get_name(node.targets[0] if isinstance(node, ast.Assign) else node.target): list_literals(node.value)
        for node in assignments
    }


@functools.cache
def collect_exports():
    """Return ``{"module.NAME": strings}`` for all of the source."""
    return {
        f"{path.stem}.{name}": texts for path in SOURCES for name, texts in list_constants(tree(path)).items()
    }


def collect_visible_constants(module):
    """Return ``{expression: strings}`` for the constants that a module defines, imports or can qualify."""
    exports = collect_exports()
    imported = {
        alias.asname or alias.name: exports.get(f"{node.module.rpartition('.')[2]}.{alias.name}", [])
        for node in module.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    return exports | imported | list_constants(module)


def list_operands(node):
    """Return what a comparison, or a call that searches a string, looks for."""
    if isinstance(node, ast.Compare):
        return [node.left, *node.comparators]
    is_search = isinstance(node, ast.Call) and get_name(node.func) in MATCHERS
    return node.args[:1] if is_search else []


def find_matches(module, module_nodes):
    """Yield ``(line, sentence)`` for each place where a module matches a sentence."""
    constants = collect_visible_constants(module)
    for node in module_nodes:
        for operand in list_operands(node):
            if isinstance(operand, ast.Call) and get_name(operand.func) in FORMATTERS:
                yield node.lineno, ast.unparse(operand)
            for part in getattr(operand, "elts", [operand]):
                for text in list_literals(part) or constants.get(qualify(part), ()):
                    if PROSE.search(text) and not (isinstance(node, ast.Compare) and text in CODES):
                        yield node.lineno, text


def test_only_parsers_match_sentences():
    matches = {path: list(find_matches(tree(path), nodes(path))) for path in SOURCES}
    parsers = {path for path in SOURCES if any(path.is_relative_to(CORE / name) for name in PARSERS)}
    assert matches[CORE / "tools/pve.py"] and matches[CORE / "cluster/layouts/layout_record.py"]
    assert REPO / "_modules/corosync.py" in matches
    elsewhere = [
        f"{path.relative_to(REPO)}:{line}: {text}"
        for path in SOURCES
        if path not in parsers
        for line, text in matches[path]
    ]
    assert elsewhere == [], "send a code beside the text, or parse another program's output in tools/"


@pytest.mark.parametrize(
    "source, is_found",
    [
        ('"too slow" in error', True),
        ('error != f"no answer from {node}"', True),
        ('error in ("refused", "no answer")', True),
        ('TIMEOUT = "not seen within"\nerror.startswith(TIMEOUT)', True),
        ("error == upgrade.UNDER_WAY", True),
        ("from pve_corosync.node.upgrade import UNDER_WAY\nerror == UNDER_WAY", True),
        ("from pve_corosync.results import UNDER_WAY\nresult == UNDER_WAY", False),
        ('re.search("is (not )?healthy on", summary)', True),
        ('summary == format_message("reached")', True),
        ('summary.endswith("not true")', True),
        ('result == "not true"', False),
        ('error.code == "no-code"', False),
        ('"apply failover failback".split()', False),
    ],
)
def test_the_scan_finds_each_form_of_match(source, is_found):
    module = ast.parse(source)
    assert any(find_matches(module, ast.walk(module))) == is_found


@pytest.mark.parametrize(
    "colour, keys",
    [
        ("LIGHT_RED", ["unreachable"]),
        ("YELLOW", ["node-silent", "quorum/unknown", "qdevice-mute"]),
        ("GREEN", ["healthy", "reached", "reached-already", "checks"]),
    ],
)
def test_a_reworded_headline_keeps_its_colour(colour, keys):
    assert [key for key in keys if not re.search(render.COLOURS[colour], MESSAGES[key][0])] == []
