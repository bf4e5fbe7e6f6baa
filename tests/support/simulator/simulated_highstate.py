"""A highstate on a simulated node: the states, their order and their requisites are those of the SLS files.

The product's states run for real. Salt's own have nothing to change, as on a node that Proxmox VE has set up.
"""

import dataclasses
import functools
import json

import jinja2
import yaml

from tests.support.package_layout import REPO

OPTS = {"test": False, "cachedir": "/var/cache/salt/minion"}
SALT_STATES = {"pkg", "service", "beacon", "file", "cmd"}
#: the keys of a state that Salt does not pass to its function.
NOT_ARGUMENTS = ("require", "require_in", "onchanges", "order")

_TEMPLATES = jinja2.Environment(loader=jinja2.FileSystemLoader(REPO / "states"), auto_reload=False)
_TEMPLATES.filters["json"] = json.dumps
_parse = functools.cache(yaml.safe_load)


@dataclasses.dataclass(frozen=True, eq=False)
class State:
    sls: str
    id: str
    function: str
    options: dict

    def is_named_by(self, requisites):
        """Return whether a list such as ``[{"sls": "corosync.key"}]`` has this state."""
        module = self.function.partition(".")[0]
        return any(row in ({"sls": self.sls}, {module: self.id}) for row in requisites)

    def to_chunk(self):
        """Return the state as ``__lowstate__`` has it."""
        module, _, function = self.function.partition(".")
        return {"state": module, "fun": function, "name": self.id, "__id__": self.id} | self.options


def compile_states(minion, names):
    """Return the states of SLS files in the order in which Salt runs them: included files come first."""
    pillar = {"corosync": minion.pillar} if minion.pillar is not None else {}
    functions = _TemplateFunctions(minion, pillar)
    states, seen = [], set()

    def add_file(sls):
        if sls in seen:
            return
        seen.add(sls)
        stem = sls.replace(".", "/")
        template = _TEMPLATES.select_template([f"{stem}.sls", f"{stem}/init.sls"])
        rows = dict(_parse(template.render(salt=functions, pillar=pillar, opts=OPTS)) or {})
        for included in rows.pop("include", ()):
            add_file(included)
        for state_id, row in rows.items():
            ((function, options),) = row.items()
            states.append(State(sls, state_id, function, {k: v for one in options for k, v in one.items()}))

    for name in names:
        add_file(name)
    return states


def run_states(states, functions):
    """Run states as Salt does: a failure stops only those that require it. Return ``{function: result}``.

    :param functions: the product's states. A function that occurs again has its state's ID in the key.
    """
    results = {}

    def run(state):
        if state not in results:
            named = [*state.options.get("require", ()), *state.options.get("onchanges", ())]
            required = [
                other
                for other in states
                if other.is_named_by(named) or state.is_named_by(other.options.get("require_in", ()))
            ]
            failed = [other.id for other in required if run(other)["result"] is False]
            comment = f"One or more requisite failed: {', '.join(failed)}"
            results[state] = _build_result(state, False, comment) if failed else _call(state, functions)
        return results[state]

    for state in states:
        run(state)
    by_function = {}
    for state, result in results.items():
        by_function[f"{state.function} {state.id}" if state.function in by_function else state.function] = (
            result
        )
    return by_function


def _call(state, functions):
    if state.function == "test.fail_without_changes":
        return _build_result(state, False, state.options["comment"])
    if state.function.partition(".")[0] in SALT_STATES:
        return _build_result(state, True, "")
    arguments = {key: value for key, value in state.options.items() if key not in NOT_ARGUMENTS}
    return functions[state.function](**{"name": state.id} | arguments)


def _build_result(state, result, comment):
    return {"name": state.id, "result": result, "changes": {}, "comment": comment}


class _TemplateFunctions(dict):
    """``salt`` in a template: a few functions of Salt itself, and the minion's."""

    def __init__(self, minion, pillar):
        def get_pillar_value(key, default=""):
            value = pillar
            for part in key.split(":"):
                if not isinstance(value, dict) or part not in value:
                    return default
                value = value[part]
            return value

        self.minion = minion
        self["pillar.get"] = get_pillar_value
        self["file.file_exists"] = lambda path: path == "/usr/sbin/nft"
        self["file.directory_exists"] = lambda path: False

    def __missing__(self, function):
        return self.minion[function]

    def __contains__(self, function):
        return super().__contains__(function) or function in self.minion
