"""A process that lives on while its files are upgraded, as that of a minion does.

    python minion_process.py FOLDER TREE [TREE …]

For each tree in turn, its files take the place of those in FOLDER, as ``saltutil.sync_all`` has them, and new
loaders load every function. What the last ones have is printed as JSON: where each function was defined, and
with which code.
"""

import hashlib
import json
import os
import pathlib
import shutil
import sys
import time
import types

import salt.config
import salt.loader

NAMES = ("corosync", "pvecm.", "pve_", "pmxcfs.", "pvesr.", "ha_manager.")
KINDS = ("modules", "states", "utils")
#: seconds between two syncs. Python takes a file of the same size and the same second for the one that it has
#: compiled, and releases do have such files; no real upgrade follows another one so soon.
SYNC_INTERVAL_S = 86400


def list_synced(folder):
    return [*folder.rglob("*.py"), *folder.rglob("*.zip")]


def sync(tree, folder, age):
    """Replace what is different, and remove what is gone, file by file (salt/utils/extmods.py).

    :param age: seconds by which the new files are dated back.
    """
    for kind in KINDS:
        source, target = tree / f"_{kind}", folder / kind
        wanted = {path.relative_to(source) for path in list_synced(source)}
        for path in list_synced(target):
            if path.relative_to(target) not in wanted:
                path.unlink()
        for name in wanted:
            old, new = target / name, (source / name).read_bytes()
            if not old.exists() or old.read_bytes() != new:
                old.parent.mkdir(parents=True, exist_ok=True)
                old.write_bytes(new)
                written = time.time() - age
                os.utime(old, (written, written))


def loaders(folder):
    """Return the loaders of functions and of states, as a refresh of the minion makes them."""
    opts = salt.config.DEFAULT_MINION_OPTS.copy()
    opts.update(
        cachedir=str(folder),
        extension_modules=str(folder),
        file_client="local",
        grains={},
        id="pve1",
        pillar={},
        pve_corosync={"root": str(folder / "root")},
        disable_modules=salts("modules", "saltutil"),
        disable_states=salts("states"),
    )
    utils = salt.loader.utils(opts)
    functions = salt.loader.minion_mods(opts, utils=utils)
    return functions, salt.loader.states(opts, functions, utils, {})


def salts(kind, *needed):
    """Return the names of Salt's own files, which would take seconds to load."""
    folder = pathlib.Path(salt.__file__).parent / kind
    return sorted({path.stem for path in folder.iterdir()} - {*needed})


def tools(folder):
    """Put the programs on PATH that the modules ask for; none of them is run."""
    folder.mkdir(parents=True)
    for name in ("pmxcfs", "pvecm", "pvesr", "ha-manager", "corosync-cfgtool", "nft"):
        (folder / name).write_text("#!/bin/sh\nexit 1\n")
        (folder / name).chmod(0o755)
    os.environ["PATH"] += f":{folder}"


def describe_code(value):
    """Return what a function or one of its constants consists of, in the same form in every process.

    A decorator keeps the decorated function in its closure, so the functions of the closure count too.
    """
    if isinstance(value, types.FunctionType):
        enclosed = [cell.cell_contents for cell in value.__closure__ or ()]
        functions = [item for item in enclosed if isinstance(item, types.FunctionType)]
        return [value.__doc__, *map(describe_code, [value.__code__, *functions])]
    if isinstance(value, types.CodeType):
        return [value.co_firstlineno, value.co_code, value.co_names, *map(describe_code, value.co_consts)]
    if isinstance(value, frozenset):  # each process has its own order
        return sorted(map(repr, value))
    return value


def compute_code_digest(function):
    return hashlib.sha256(repr(describe_code(function)).encode()).hexdigest()[:8]


def describe_functions(loader):
    """``{function: [file, digest of its code]}`` of this project's."""
    return {
        name: [function.__module__, compute_code_digest(function.func)]
        for name, function in loader.items()
        if name.startswith(NAMES)
    }


def main(folder, *trees):
    """Go through the trees."""
    tools(folder / "bin")
    for number, tree in enumerate(trees, 1):
        sync(tree, folder, age=(len(trees) - number) * SYNC_INTERVAL_S)
        functions, states = loaders(folder)
        rows = {"modules": describe_functions(functions), "states": describe_functions(states)}
    shutil.rmtree(folder / "bin")
    rows["works"] = functions["corosync.check"]("totem {")["ok"], functions["corosync.backups"]()
    print(f"TOLD{json.dumps(rows)}")


if __name__ == "__main__":
    main(*map(pathlib.Path, sys.argv[1:]))
