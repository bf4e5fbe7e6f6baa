"""Commands and functions that texts name exist, on the side of Salt that the command runs on."""

import re

import pytest

from tests.support.printed_commands import FIELD, FILES, FOLDERS, REPO, SIDES, exists, strings, texts

#: what is no function: files, packages, keys, beacons
NO_FUNCTION = {
    "corosync": {"conf", "json", "key", "service", "py", "sls"},
    "pvesr": {"pm"},
}
RUN = re.compile(r"salt-run (?:-\S+ )*([a-z_]+)\.([a-z_]+)\b")
CALL = re.compile(r"(?<![\w-])salt(?:-call)?(?: -{1,2}\S+)* (?:\S+ )??([a-z_]+)\.([a-z_]+)\b")
BARE = re.compile(r"(?<![\w./<-])(corosync|pvesr)\.([a-z_]+)\b(?![./])")


def wrong(text):
    """What a text names that does not exist."""
    text, found = " ".join(text.split()), []
    for pattern, side in ((RUN, "_runners"), (CALL, "_modules")):
        for module, function in pattern.findall(text):
            ours = any(module in names for names in SIDES.values())
            if ours and not exists(side, module, function):
                found.append(f"{side}: {module}.{function}")
    for module, function in BARE.findall(text):
        known = any(exists(side, module, function) for side in SIDES)
        state = (REPO / "states" / module / f"{function}.sls").exists()
        if not known and not state and function not in NO_FUNCTION[module]:
            found.append(f"{module}.{function}")
    return found


@pytest.mark.parametrize("path", FILES, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_what_a_text_names_exists(path):
    assert [name for text in texts(path) for name in wrong(text)] == []


def test_the_search_finds_what_is_wrong():
    assert wrong("start with: salt-run corosync.facts") == ["_runners: corosync.facts"]
    assert wrong("a file alone: corosync.render") == ["corosync.render"]
    assert wrong("salt-call --local corosync.journal_of_old; salt pve1 pvesr.replicate") == [
        "_modules: corosync.journal_of_old",
        "_modules: pvesr.replicate",
        "corosync.journal_of_old",
        "pvesr.replicate",
    ]
    assert wrong("salt '*' corosync.facts; salt \0 corosync.finish \0; salt-run corosync.status") == []
    assert {"facts", "stage"} <= SIDES["_modules"]["corosync"] and "apply" in SIDES["_runners"]["corosync"]


def test_the_scan_finds_the_commands():
    assert {path.relative_to(REPO).parts[0] for path in FILES} == set(FOLDERS)
    every = [text for path in FILES for text in texts(path)]
    for pattern in (FIELD, RUN, CALL, BARE):
        scanned = [text for path in FILES for text in strings(path)] if pattern is FIELD else every
        assert sum(len(pattern.findall(text)) for text in scanned) > 20, pattern.pattern
