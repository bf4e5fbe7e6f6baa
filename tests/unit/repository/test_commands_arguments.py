"""Every command that is printed can be typed: a shell reads it, and its function takes the arguments."""

import collections
import copy
import importlib
import inspect
import os
import re
import shlex
import subprocess

import pytest

from tests.support.builders.clusters import as_cluster

pytest.importorskip("salt")

from pve_corosync import commands
from pve_corosync.api import arguments
from pve_corosync.diagnosis import status, verdict
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.render import wrapping
from salt.utils import args as salt_args

from tests.support import printed_commands as sources
from tests.support.incidents.outages import Outage
from tests.support.public_functions import ALONE, functions

#: stands for what a text puts in.
VALUE = "VALUE"
CASES = int(os.environ.get("PLAN_CASES", 1000)) // 10
#: names that a pillar may give a layout or a cluster.
NAMES = (
    "d'accord",
    "Ausfall 🚨",
    "a#b",
    "on",
    "two words",
    "007",
    'a "b"',
    "a=b",
    "-x",
    "$HOME",
    "{a}",
    "a;b",
)
#: the files of Salt's own modules that have another name.
OF_SALT = {"service": "systemd_service", "cmd": "cmdmod", "pkg": "aptpkg"}
ORCHESTRATIONS = {
    path.stem: path.read_text() + (path.parent / "phases.jinja").read_text()
    for path in (sources.REPO / "states/corosync/orch").glob("*.sls")
}
#: a command in a sentence, and what ends it.
IN_TEXT = re.compile(
    r"(?<![\w`-])salt(?:-run|-call|-ssh)? (?:'[^']*'|\"[^\"]*\"|[^;`'\"\n,()]|,(?! )|\((?! ))+"
)


def ours():
    """``{(folder, name): function}``, as Salt names them."""
    found = {}
    for folder, function in functions():
        loaded = function.__globals__
        module = loaded.get("__virtualname__", function.__module__.rpartition(".")[2])
        name = loaded.get("__func_alias__", {}).get(function.__name__, function.__name__)
        found[folder, f"{module}.{name}"] = function
    return found


OURS = ours()


def call(folder, name, words):
    """Give a function what is typed behind its name, as Salt does; raise what it does not take."""
    function = OURS.get((folder, name))
    if not function:
        module, _, attribute = name.partition(".")
        where = "salt.runners" if folder == "_runners" else "salt.modules"
        if module == "corosync_master":  # only the package has it
            where = "saltext.pve_corosync.modules"
        loaded = vars(importlib.import_module(f"{where}.{OF_SALT.get(module, module)}"))
        names = {alias: name for name, alias in loaded.get("__func_alias__", {}).items()}
        function = loaded[names.get(attribute, attribute)]
    args, kwargs = salt_args.parse_input(words, condition=False)
    bound = inspect.signature(function).bind(*args, **kwargs)
    for argument, value in bound.arguments.items() if (folder, name) in OURS else ():
        if argument in function.__annotations__ and not re.search(f"{VALUE}|…", str(value)):
            kind = arguments.get_argument_type(function.__annotations__[argument])[0]
            several = (
                inspect.signature(function).parameters[argument].kind is inspect.Parameter.VAR_POSITIONAL
            )
            bound.arguments[argument] = [kind.parse(row) for row in value] if several else kind.parse(value)
    if name == "state.orchestrate" and VALUE not in args[0]:
        wanted = ORCHESTRATIONS[args[0].rpartition(".")[2]]
        unknown = [key for key in kwargs.get("pillar", {}) if f"'{key}'" not in wanted]
        assert not unknown, f"{args[0]} takes no {unknown}"
    return bound.arguments


def typed(line):
    """Give each function of a command line its arguments; return those of the last one."""
    given = None
    for part in re.split(r" && |; ", line):
        words = [word for word in shlex.split(part) if word not in ("-L", "--local", "-C")]
        program, *words = words
        if program == "salt-run":
            given = call("_runners", words[0], words[1:])
        elif program in ("salt", "salt-ssh"):
            assert not words[0].startswith("-"), line
            given = call("_modules", words[1], words[2:])
        elif program == "salt-call":
            given = call("_modules", words[0], words[1:])
        else:
            assert program in ("salt-key", "ssh", "systemctl"), line
    return given


def find_commands(text):
    """Yield each command of a text that can be tried: its words, and the index of its function."""
    for match in IN_TEXT.finditer(text):
        words = wrapping.split_command(match[0].strip(" .:"))
        first = 1 if words[0] in ("salt-run", "salt-call") else 2
        first += sum(word.startswith("-") for word in words)
        if len(words) <= first or not re.fullmatch(r"[a-z_]+\.[a-z_]+", words[first]):
            continue  # the function is put in: the verdicts show it
        if words[first].partition(".")[0] not in ALONE:
            yield words, first


def in_sentence(text):
    """Type each command of a text; words that go on with the sentence may follow it."""
    wrong = []
    for words, first in find_commands(text):
        why = ""
        for end in range(len(words), first, -1):
            try:
                typed(" ".join(words[:end]))
                break
            except (TypeError, ValueError, AssertionError, KeyError, AttributeError, ImportError) as exc:
                why = why or f"{words}: {exc}"
        else:
            wrong.append(why)
    return wrong


def read_texts(path):
    """Return the texts of a file, with :data:`VALUE` where something is put in."""
    return [re.sub(r"\0|(?<==)\{[\w[\]]+\}|(?<= )\{[\w[\]]+\}", VALUE, text) for text in sources.texts(path)]


def test_the_commands_of_help_texts_and_messages_are_found():
    counts = collections.Counter(
        path.parent.name for path in sources.FILES for text in read_texts(path) for _ in find_commands(text)
    )
    assert min(counts[folder] for folder in ("_modules", "_runners", "messages")) > 30, counts


@pytest.mark.parametrize("path", sources.FILES, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_a_command_in_the_source_has_the_arguments_of_its_function(path):
    assert [row for text in read_texts(path) for row in in_sentence(text)] == []


def renamed(outage, names):
    """The pillar of an outage with other names for its layouts."""
    pillar = copy.deepcopy(outage.pillar)
    pillar["layouts"] = {names.get(name, name): row for name, row in pillar["layouts"].items()}
    return pillar | {"layout": names["nominal"]}


def lines_of(judged, findings=()):
    """The commands that stand alone in a line, and those in the remedies."""
    yield from filter(None, [judged["command"], *(row.get("command") for row in findings)])
    yield from (row.strip() for row in judged["also"] if row.startswith("  "))


def printed(number):
    """The commands that status and a node print in one outage; ``(pillar, cluster, command)``."""
    outage = Outage(number)
    names = [NAMES[number % len(NAMES)], "degraded", NAMES[(number + 5) % len(NAMES)]]
    pillar = renamed(outage, {"nominal": names[0], "degraded": names[1 + number // 7 % 2]})
    cluster, seen = NAMES[(number + 3) % len(NAMES)], outage.sim.observed()
    with commands.for_cluster(cluster):
        report = status.build_status("prod", parse_pillar(pillar), as_cluster(seen), [])
    yield from ((pillar, cluster, line) for line in lines_of(report["verdict"], report["findings"]))
    config = load_config(pillar)
    layouts = dict(config.layouts)
    minions = tuple((name, name) for name in layouts[pillar["layout"]].nodes)
    for console in (commands.Console("pve1"), commands.Console("pve1", minions)):
        judged = verdict.verdict(as_cluster(seen), layouts, pillar["layout"], on_node=console)
        yield from ((pillar, None, line) for line in lines_of(judged))


@pytest.mark.slow
def test_the_commands_of_an_outage_reach_their_function_whole(tmp_path):
    """Whatever layouts and clusters are called: a real shell reads each line, and does nothing."""
    rows = [row for number in range(CASES) for row in printed(number)]
    script = tmp_path / "all"
    script.write_text("".join(f"{line}\n" for _pillar, _cluster, line in rows))
    assert subprocess.run(["bash", "-n", script], capture_output=True, text=True, check=True).stderr == ""
    for pillar, cluster, line in rows:
        given = typed(line) or {}
        given |= given.get("pillar") or {}
        assert given.get("layout") is None or load_config(pillar).layouts.has(given["layout"]), line
        assert given.get("cluster") in {None, cluster}, line
    assert len({line for _pillar, _cluster, line in rows}) > CASES / 2


def test_the_scan_finds_a_wrong_argument():
    assert in_sentence("salt pve2 pve_node.units") and not in_sentence("salt pve2 pve_node.units corosync")
    assert in_sentence("see salt pve1 pvesr.run") and not in_sentence("salt-run corosync.status shows it")
