"""Each use of a message has a key that exists and the values that it needs, even if no test reaches it."""

import ast
import fnmatch
import functools
import pathlib
import re
import string
import textwrap

import pytest
from pve_corosync import findings, messages

from tests.support.message_uses import UNKNOWN, list_uses
from tests.support.package_layout import CORE, REPO
from tests.support.source_trees import nodes, tree

SOURCES = sorted([*CORE.rglob("*.py"), *REPO.glob("_*/*.py"), *REPO.glob("saltext/**/*.py")])
#: code and variant depend on the same condition, which the scan does not follow.
IMPOSSIBLE_KEYS = {"watch-daemon/upgrade"}


@functools.cache
def list_source_uses():
    return list_uses({path.relative_to(REPO): tree(path) for path in SOURCES})


@functools.cache
def list_fields(key):
    """Return the names of the values in a message; a missing line is that of its code."""
    lines = messages.MESSAGES[key]
    general = messages.MESSAGES.get(key.split("/")[0], lines)
    return list_names(" ".join(line or fallback for line, fallback in zip(lines, general)))


def list_names(text):
    """Return the names of the values in a text, and in its commands."""
    names = set()
    for _text, name, spec, _conversion in string.Formatter().parse(text):
        if name:
            names |= list_names(spec) if name in messages.COMMAND_FIELDS else {re.split(r"[.\[]", name)[0]}
    return names


def list_served_keys(use):
    """Return the keys that a use may have, and whose values it passes."""
    keys = (
        fnmatch.filter(messages.MESSAGES, use.key)
        if UNKNOWN in use.key
        else {use.key} & messages.MESSAGES.keys()
    )
    return [key for key in keys if UNKNOWN in use.values or list_fields(key) <= use.values]


def list_wrong_uses(uses):
    return [use for use in uses if use.key not in IMPOSSIBLE_KEYS and not list_served_keys(use)]


def test_each_use_has_a_message_and_passes_its_values():
    assert list_wrong_uses(list_source_uses()) == []


def test_each_message_has_a_use_that_passes_its_values():
    """This checks the keys that are computed: their variable part must be a word of the source."""
    constants = (node.value for path in SOURCES for node in nodes(path) if isinstance(node, ast.Constant))
    catalogs = {catalog.TEXT for catalog in messages.CATALOGS}
    texts = {text for text in constants if isinstance(text, str) and text not in catalogs}
    words = {text.replace(" ", "-") for text in texts} | {word for text in texts for word in text.split()}
    served = set()
    for use in list_source_uses():
        keys = [key for key in list_served_keys(use) if use.key != UNKNOWN or key in findings.CODES]
        if UNKNOWN in use.key:
            pattern = re.compile("(.*)".join(map(re.escape, use.key.split(UNKNOWN))))
            keys = [key for key in keys if words.issuperset(pattern.fullmatch(key).groups())]
        served.update(keys)
    codes = {key.split("/")[0] for key in served}  # a code's lines stand in for those that a variant lacks
    assert sorted(messages.MESSAGES.keys() - served - codes) == []


def test_the_scan_covers_the_whole_source():
    """After a rename or a move, it would pass without checking anything."""
    uses = list_source_uses()
    exact = [use for use in uses if UNKNOWN not in use.key]
    assert len(exact) > 1500 and len(exact) > 0.95 * len(uses)
    folders = {pathlib.Path(use.place).parent.name for use in exact}
    assert folders >= {"members", "watch", "rules", "masterless", "networks", "_runners", "_states"}


@pytest.mark.parametrize(
    "code",
    [
        'format_message("TYPO")',
        'format_message("dropped-files", node=1, TYPO=2)',
        'findings.found("quorate-halves", "equal" if a else "TYPO", groups=1)',
        'key = "answer"\nif a:\n    key = "TYPO"\nformat_message(key)',
        'format_message(f"TYPO/{a}")',
        'for key, rows in {"answer": 1, "TYPO": 2}.items():\n    format_message(key)',
        'def choose():\n    return "TYPO", 1\nkey, count = choose()\nformat_message(key)',
        'def say(key, **values):\n    format_message(key, **values)\nsay("dropped-files", node=1, TYPO=2)',
        'words = {"TYPO": 1}\nfindings.found("quorate-halves", "equal", words=words)',
    ],
)
def test_the_scan_notices_a_typo(code):
    head = (
        "from pve_corosync import findings\nfrom pve_corosync.messages import format_message\ndef run(a):\n"
    )
    trees = {path: tree(path) for path in (CORE / "findings.py", CORE / "messages/__init__.py")}
    trees[CORE / "example.py"] = ast.parse(head + textwrap.indent(code, "    "))
    (wrong,) = list_wrong_uses(list_uses(trees))
    assert "TYPO" in (*wrong.key.split("/"), *wrong.values)
