"""Every argument of every public function is checked, before anything is done."""

import inspect

import pytest

pytest.importorskip("salt")

from pve_corosync.api import arguments
from pve_corosync.api.errors import RunError
from pve_corosync.api.public_function import PublicFunction
from salt.exceptions import SaltInvocationError

from tests.support.public_functions import functions

NAMES = ["a\nb", True, 1.5, {}, [[]], ["\x1b"], [None]]
#: what is allowed -> (a good value, values that are refused).
VALUES = {
    "True, False": (True, ["maybe", "", 2, 1.5, [], {}]),
    "seconds, 0 or more": (5, ["abc", "", -1, float("nan"), float("inf"), True, [], {}]),
    "seconds, above 0 to": ("5", ["abc", "", 0, -1, float("nan"), 1e9, True, [], {}]),
    "seconds, 0 to": (0, ["abc", "", -1, float("nan"), 1e9, True, [], {}]),
    "a whole number, 0 or more": (1, ["x", "", -1, 1.5, True, [], {}]),
    "a number, 1 or more": ("7", ["abc", 0, -1, True, 1.5, "1e3", "", []]),
    "a name, one line of text": ("pve1", ["", " ", "a\nb", "\x1b[31m", True, 1.5, [], {}, b"a"]),
    "a list of names, or names with commas between": ("pve1", NAMES),
    "one line of text": ("x", ["", "a\nb", "\x1b[31m", True, 1, [], {}]),
    "text": ("x", [True, 1, [], {}, b"x"]),
    "SHA256: and 43 characters": ("SHA256:" + "a" * 43, ["", "SHA256:", "pve1", "SHA256:" + "a" * 44, 7, []]),
    "an IP address": ("10.66.0.1", ["", "x", "127.0.0.1", "10.66.0.1; reboot", True, 1, [], {}]),
    "{link number": ({0: "10.66.0.1"}, [{}, {9: "10.66.0.1"}, {True: "10.66.0.1"}, {0: "::1"}, "a", 1, []]),
    "a public ssh key": ("ssh-rsa AAAA", ["", "ssh-rsa", 'command="x" ssh-rsa A', "ssh-rsa A\nssh-rsa B", 1]),
    "a node's name": ("pve2", ["", "pve2; reboot", "-x", "a_b", "a" * 64, True, [], {}]),
    "an id like 100-0": ("100-0", ["", "100", "99-0", "100-0 ", "100-0; reboot", 1, [], {}]),
    "an absolute path": ("/x", ["", "x", "/a\nb", True, 1, [], {}]),
    "a mapping, or its text": ("{a: b}", ["", " ", 1, True, []]),
    "a mapping": ({"a": "b"}, ["a", 1, True, []]),
    "a list of names of runs": (["run1"], ["run1", 1, True, {}, [""], [None]]),
    "a list": ([], ["a", 1, True, {}]),
    "started, stopped": ("disabled", ["running", "", 1, [], {}]),
    "freeze, ignore": ("freeze", ["melt", "", 1, [], {}]),
    "'', files, restart": ("", ["x", 1, [], {}]),
    "live, restart": ("live", ["x", "", 1, [], {}]),
    "failover, nominal": ("failover", ["x", "", 1, [], {}]),
    "links, primary network": ("links", ["x", "", 1, [], {}]),
    "peers, open": ("open", ["x", "", 1, [], {}]),
    "a time to come": ("90m", ["soon", "", "0m", 90, True, []]),
    "a reason of": ("OVH ticket 4711", ["", "x" * 201, True, [], {}]),
    "a pattern of minion ids": ("pve*", ["", "a\nb", 1.5, True, {}]),
    "letters, digits": ("run1", ["", "../x", "a b", "a" * 65, [], {}]),
}


FUNCTIONS = [row for row in functions() if set(inspect.signature(row[1]).parameters) - {"kwargs"}]


def kinds(function):
    """``{argument: (kind, whether None is allowed)}``"""
    rows = {name: row for name, row in function.__annotations__.items() if name != "return"}
    return {name: arguments.get_argument_type(row) for name, row in rows.items()}


def values(kind):
    return next(row for words, row in VALUES.items() if kind.allowed.startswith(words))


def refusal(folder, function, given):
    """Call a function with arguments of which one is bad; return what it says."""
    several = inspect.signature(function).parameters.get("names")
    extra = (given.pop("names"),) if several and several.kind is several.VAR_POSITIONAL else ()
    try:
        result = function(*extra, **given)
    except SaltInvocationError as exc:
        return str(exc)
    if folder == "_states":
        assert (result["result"], result["changes"]) == (False, {})
        return result["comment"]
    assert (
        result["result"] == "refused"
        and result["retcode"] == 2 == function.__globals__["__context__"]["retcode"]
    )
    return result["report"] if "report" in result else "\n".join(item["text"] for item in result["findings"])


@pytest.mark.parametrize(
    "folder, function", FUNCTIONS, ids=lambda row: row if isinstance(row, str) else row.__name__
)
def test_an_invalid_value_is_refused_with_what_is_allowed(folder, function):
    known = kinds(function)
    shown = {
        name for name, row in inspect.signature(function).parameters.items() if row.kind != row.VAR_KEYWORD
    }
    assert set(known) == shown, "every argument has a kind"
    good = {name: values(kind)[0] for name, (kind, _none) in known.items()}
    for name, (kind, none) in known.items():
        for value in values(kind)[1] + ([] if none else [None]):
            said = " ".join(refusal(folder, function, good | {name: value}).split())  # lines end anywhere
            assert f"{name}=" in said and "allowed: " in said, (name, value, said)


def test_the_scan_finds_the_public_functions():
    assert len(FUNCTIONS) > 80


def example(
    layout: arguments.Name | None = None,
    test: arguments.Flag = False,
    skip: arguments.SomeNames | None = None,
    *more: arguments.Line,
):
    return layout, test, skip, more


def test_a_function_gets_what_it_was_given_in_one_form():
    read = PublicFunction(example).parse_arguments
    assert read((7, 1, "a, b", "x"), {}).args == ("7", True, ["a", "b"], "x")
    assert read((), {"skip": [7, "a", "a"]}).args[2] == ["7", "a"]
    assert read((), {"skip": "", "test": 0}).args == read((), {"skip": []}).args == (None, False, [])
    assert read((), {}).args == (None, False, None)


def test_all_invalid_arguments_are_reported_at_once():
    with pytest.raises(RunError) as caught:
        PublicFunction(example).parse_arguments(([], "x", ""), {})
    assert [item["data"]["argument"] for item in caught.value.findings] == ["layout", "test"]


def test_an_argument_without_a_kind_is_a_defect():
    with pytest.raises(TypeError, match="no kind of argument"):
        PublicFunction(refusal)
