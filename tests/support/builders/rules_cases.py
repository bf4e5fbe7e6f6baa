"""How a case of the rules is written: one fault in a healthy cluster, and the findings it must give."""

import copy
import importlib

#: name of the case -> the case, filled by :func:`breaks` in the modules of :func:`every_case`
CASES = {}


def breaks(*expected, strategy="live", skip=(), force=(), name="nominal", nodes=2, data=None):
    """Register a case: it breaks (layout, world) in place; ``expected`` are "severity code" texts.

    :param data: what one of the findings has in its data.
    """

    def register(function):
        arguments = {"strategy": strategy, "skip": skip, "force": force}
        assert function.__name__ not in CASES
        CASES[function.__name__] = (function, sorted(expected), arguments, name, nodes, data or {})
        return function

    return register


def every_case():
    """Return CASES, filled."""
    for subject in ("conf", "links", "nodes", "quorum"):
        importlib.import_module(f"tests.support.builders.rules_cases_{subject}")
    return CASES


def everywhere(world, key, value):
    for row in world["nodes"].values():
        row[key] = copy.deepcopy(value)


def two(addresses):
    return {name: addresses[name] for name in ("pve1", "pve2")}


def edit(text, old, new):
    assert old in text
    return text.replace(old, new, 1)


def local_mode(row):
    """Its pmxcfs was started without corosync.conf, or with -l."""
    row["cluster_file"] = None
    row["pmxcfs"]["members"] |= {"cluster": None, "nodelist": {}}
