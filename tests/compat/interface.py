"""The interface that docs/programs.md promises, as this checkout has it.

The tests hold the code to the snapshot ``interface.json``, and ``python3 tests/compat/interface.py`` rewrites
that. With ``--quick`` it takes seconds, and rewrites only what stands in the code: names and defaults.
"""

import functools
import importlib.util
import inspect
import itertools
import json
import os
import pathlib
import re
import sys
import tempfile

import jinja2
import yaml

HERE = pathlib.Path(__file__).resolve().parent
REPO = HERE.parents[1]
#: files of the runner that an operator types
RUNNERS = sorted(path.stem for path in REPO.glob("_runners/corosync*.py") if path.stem != "corosync_heard")
KINDS = {
    "_modules": "execution",
    "saltext/pve_corosync/modules": "execution",
    "_runners": "runner",
    "_states": "state",
    "_beacons": "beacon",
    "_output": "output",
    "_wrapper": "wrapper",
}
if __name__ == "__main__":
    sys.path[:0] = [str(REPO / folder) for folder in ("_utils", ".")]

from pve_corosync import findings
from pve_corosync.api.settings import SETTINGS
from pve_corosync.fleet import metrics
from pve_corosync.pillar import derived_layouts, link_options  # noqa: E402
from pve_corosync.pillar import keys as pillar_keys
from pve_corosync.pillar.config import load_config  # noqa: E402
from pve_corosync.pillar.validation import MIN_MTU

from tests.compat import record


def today():
    """What stands in the code: ``{part: {name: [text]}}``."""
    page = (REPO / "docs/monitoring.md").read_text()  # a test of its own holds it to the code
    of_a_run = re.split("\n#+ ", page.split("# Of a run", 1)[1])[0]
    alerts = yaml.safe_load((REPO / "docs/alerts.yml").read_text())
    names = {
        "settings of the master": SETTINGS,
        "metrics": [metrics.PREFIX + name for name in metrics.HELP],
        "alerts": [rule["alert"] for group in alerts["groups"] for rule in group["rules"]],
        "events": re.findall(r"`((?:corosync|salt/beacon)/[\w/]+)`", page),
        "pillar of states": re.findall(r'__pillar__\.get\("(corosync_\w+)"', source("_states")),
        "events of a run": re.findall(r"^\| `([^`]+)` \|", of_a_run, re.M),
    } | {"pillar " + re.sub(":(NAME|NUMBER)", "", place): keys for place, keys in pillar_keys.TABLE.items()}
    names = {part: sorted(set(found)) for part, found in names.items()}
    return {
        "functions": functions(),
        "names": names,
        "defaults": defaults(),
        "derived layouts": describe_derived_layouts(),
        "ranges": ranges(),
        "severities": severities(),
        "sls": sls(),
        "states": states(),
    }


def source(*folders):
    """All Python files below some folders as one text."""
    return "".join(path.read_text() for folder in folders for path in (REPO / folder).rglob("*.py"))


def tags():
    """The tags of events in the code, as patterns."""
    found = re.findall(r'"(corosync/[\w/{}.]+)"', source("_utils", *KINDS))
    return {re.sub(r"\{.*?\}", "[^/]+", tag) for tag in found}


def defaults():
    """``{setting of the master, or key of the pillar: [its default]}``."""
    least = {
        "cluster_name": "prod",
        "nodes": {"pve1": {"nodeid": 1, "addresses": {"lan": "10.0.0.1"}}},
        "layouts": {"nominal": {"links": {0: {"network": "lan"}}, "primary": "lan"}},
        "layout": "nominal",
    }
    found = {f"pve_corosync:{name}": [str(value)] for name, value in SETTINGS.items()}
    config = load_config(least | {"watch": {}, "firewall": {}})
    parts = {"fast_ping": config.fast_ping, "firewall": vars(config.firewall), "watch": vars(config.watch)}
    for part, values in parts.items():
        found |= {f"corosync:{part}:{name}": [str(value)] for name, value in values.items()}
    return found


def describe_derived_layouts():
    """``{name: [its primary network and its links]}`` of Proxmox's recommended design."""
    networks = ("ring0", "ring1", "lan", "bulk")
    addresses = {network: f"10.0.{number}.1" for number, network in enumerate(networks)}
    nominal = {"links": {0: {"network": "ring0"}, 1: {"network": "ring1"}}, "primary": "lan"}
    pillar = {"cluster_name": "prod", "nodes": {"pve1": {"nodeid": 1, "addresses": addresses}}}
    base = load_config(pillar | {"layouts": {"nominal": nominal}, "layout": "nominal"}).get_layout()
    priority = derived_layouts.PRIORITY
    found = {}
    for count in (1, 2, 3):
        for avoided in itertools.combinations(networks, count):
            for layout in derived_layouts.derive_layouts(base, avoided):
                found[layout.name] = [f"primary {layout.primary}"] + [
                    f"link {number} on {link.network}, priority {link.options.get(priority, 1)}"
                    for number, link in layout.links.items()
                ]
    return found


def ranges():
    """``{key of the pillar: [lowest, highest]}``, or all words that it may be."""
    found = {}
    for place, keys in pillar_keys.TABLE.items():
        for name, key in keys.items():
            option = link_options.OPTIONS.get(name) if key.kind == "option" else None
            if key.kind == "number":
                found[f"{place}:{name}"] = re.findall(r"\d+", key.range)
            elif key.kind == "mtu":
                automatic, highest = re.findall(r"\d+", key.range)
                found[f"{place}:{name}"] = [str(MIN_MTU), highest]
                found[f"{place}:{name}, automatic"] = [automatic, automatic]
            elif key.kind == "choice":
                found[f"{place}:{name}"] = key.range.split()
            elif option:
                found[f"{place}:{name}"] = [*option.values] or [str(option.low), str(option.high)]
    return found


def severities():
    """``{code of a finding: [its severity, "forceable" if it is]}``."""
    return {
        code: [row["severity"], *(["forceable"] if row["forceable"] else [])]
        for code, row in findings.CODES.items()
    }


def functions():
    """``{"KIND:module.function": [each argument with its default]}`` of all but the internal ones."""
    return {
        name: arguments(function)
        for name, function in offered().items()
        if not (function.__doc__ or "").lstrip().startswith("Internal:")
    }


def arguments(function):
    """The arguments with their defaults, without their types: those are for mypy."""
    rows = inspect.signature(function).parameters.values()
    return [
        ("by name: " if row.kind is row.KEYWORD_ONLY else "") + str(row.replace(annotation=row.empty))
        for row in rows
    ]


@functools.cache
def offered():
    """``{"KIND:module.function": function}`` of all that Salt offers."""
    found = {}
    for folder, kind in KINDS.items():
        for path in sorted((REPO / folder).glob("[!_]*.py")):
            module = loaded(path)
            virtual = getattr(module, "__virtualname__", path.stem)
            alias = vars(module).get("__func_alias__", {})
            for name, function in vars(module).items():
                if inspect.isfunction(function) and function.__module__ == module.__name__ and name[0] != "_":
                    found[f"{kind}:{virtual}.{alias.get(name, name)}"] = function
    return found


def loaded(path):
    """Import a file that Salt's loader would."""
    spec = importlib.util.spec_from_file_location(f"of{path.parent.name}.{path.stem}", path)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def sls():
    """``{SLS file: keys that it takes from the pillar}``, and ``{jinja file: what it gives}``."""
    orchestrations = loaded(REPO / "_states/corosync_orch.py").PILLAR
    found = {}
    for path in (REPO / "states").glob("[!_]*/**/*.sls"):
        folder, name = path.parent.name, path.stem
        read = re.findall(r"salt\['pillar\.get'\]\('([\w:]+)'", path.read_text())
        known = orchestrations.get(name, ()) if folder == "orch" else read
        found[".".join(path.relative_to(REPO / "states").with_suffix("").parts)] = sorted(set(known))
    for path in (REPO / "states").glob("[!_]*/**/*.jinja"):
        given = re.findall(r"^\{%-? (?:macro|set (?=\w+ = today)) ?(\w+)", path.read_text(), re.M)
        found[str(path.relative_to(REPO / "states"))] = sorted(given)
    return found


class Functions(dict):
    """What SLS files call of Salt, on a node or a master with this pillar."""

    def __init__(self, pillar):
        super().__init__({"corosync.device": lambda: {"cluster": "prod"}, "file.dirname": os.path.dirname})
        self["pillar.get"] = lambda key, default="": pillar.get(key, default)
        self["file.file_exists"] = lambda path: True
        self["schedule.list"] = lambda return_yaml: {}


def states():
    """``{SLS file: ["module: id"]}``, as states of an operator's own require them."""
    folder = REPO / "states"
    renderer = jinja2.Environment(loader=jinja2.FileSystemLoader(folder), extensions=["jinja2.ext.do"])
    renderer.filters["json"] = json.dumps
    given = {"node": "pve2", "nodes": ["pve2"], "corosync:watch": {}}
    found = {}
    for path in (*folder.glob("corosync/**/*.sls"), *folder.glob("orch/*.sls")):
        rows = found[".".join(path.relative_to(folder).with_suffix("").parts)] = set()
        for pillar in (given, given | {"cluster": ["prod", "test"]}):
            text = renderer.get_template(str(path.relative_to(folder))).render(
                pillar=pillar, salt=Functions(pillar)
            )
            for name, state in yaml.safe_load(text).items():
                if name != "include":
                    rows |= {f"{function.partition('.')[0]}: {name}" for function in state}
    return {name: sorted(rows) for name, rows in found.items()}


def got(played=False):
    """What programs get, as ``situations`` has it: ``{part: {name: [key]}}``.

    :param played: also of simulated nodes, which takes half a minute.
    """
    from tests.compat import situations

    found = {}
    for source in (situations.modelled, situations.played)[: 1 + played]:
        for part, rows in collect(source).items():
            for name, keys in rows.items():
                found.setdefault(part, {}).setdefault(name, set()).update(keys)
    public = {situations.NODES + name.removeprefix("execution:") for name in functions()}
    if played:
        found["answers"] = {name: keys for name, keys in found["answers"].items() if name in public}
    return {part: {name: sorted(keys) for name, keys in rows.items()} for part, rows in found.items()}


@functools.cache
def collect(source):
    """Return the parts that a function of ``situations`` gets; it runs once in a process."""
    import pytest

    runners = [loaded(REPO / f"_runners/{name}.py") for name in RUNNERS]
    # a process that a job has detached may still write there
    temporary = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
    with temporary as folder, pytest.MonkeyPatch.context() as patch:
        return source(pathlib.Path(folder), patch, runners, today()["names"]["events of a run"]).parts


def main():
    """Rewrite the snapshot, and print what a program loses."""
    if sys.argv[1:] not in ([], ["--quick"]):
        sys.exit(__doc__)
    before = record.load()
    after = (before if sys.argv[1:] else got(played=True)) | today()
    for row, lost in record.find_lost(before, after).items():
        print(f"lost, {row}: {', '.join(lost)}")
    record.save(after)


if __name__ == "__main__":
    main()
