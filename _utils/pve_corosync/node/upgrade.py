"""Reloading this package in a running process after an upgrade.

A long-running process such as a minion keeps its imported modules, and so does every job that it forks.
After an upgrade, new Salt modules would run against the old core. So each Salt module begins with

    from pve_corosync.node.upgrade import renew

    renew(globals())

This also works with an earlier release in memory: Python looks for this file in that release's folder, which
holds the new release by then. A downgrade to the previous release works in the same way.

``saltutil.sync_all`` copies ``_modules`` first and ``_utils`` among the last, seconds or minutes later. Until
then, a module that needs the new core reports that an upgrade is under way.

The archive in which setup serves the core (``setup/archive_importer.py``) only shortens that gap: Salt syncs
it just as late (salt/utils/extmods.py). This file is also served beside the archive, and must import
nothing from the archive.
"""

from __future__ import annotations

import _imp
import importlib.util
import os
import re
import sys
import threading
import time
import types

CORE = __name__.partition(".")[0]
#: seconds to wait for imports in other threads.
IMPORT_WAIT_S = 5.0
#: seconds after a sync of Salt modules during which the matching version of this package may still arrive.
SYNC_S = 300.0
UNDER_WAY = "an upgrade is under way here, try again in some seconds"


def renew(module_globals: dict) -> None:
    """Drop this package's imported modules if its files on disk have changed.

    :param module_globals: ``globals()`` of a file that Salt is loading. Salt executes the file in the module
        object of its previous version, and would still offer functions that were removed. So the old
        functions are deleted.
    :raises ImportError: the Salt module was synced, but this package (the *core*) was not yet.
    """
    if "_TRIED" in module_globals:
        return
    with vars(sys.modules[CORE]).setdefault("lock", threading.Lock()):
        folder = _find_package_folder(module_globals["__file__"]) or sys.modules[CORE].__path__[0]
        imported = getattr(sys.modules[CORE], "imported", None)
        on_disk = stat_sources(folder)
        if imported != on_disk:
            # ``imported`` has the files that the package in memory came from. It is {} until the first Salt
            # module is loaded; the package was only just imported then, and needs no new import.
            if imported != {}:
                _reimport_package(folder)
            sys.modules[CORE].imported = on_disk  # type: ignore[attr-defined]
    siblings = _stat_siblings(module_globals["__file__"])
    if module_globals.get("_CORE") != on_disk | siblings:
        _delete_functions(module_globals)
        if _is_core_pending(on_disk, siblings):
            _test_load(module_globals, siblings)
        module_globals["_CORE"] = on_disk | siblings


def is_under_way(module_globals: dict) -> bool:
    """Return whether a sync has copied a Salt module, but perhaps not yet the package ``pve_corosync``.

    Salt copies ``_modules`` before ``_utils``, which holds the package. The result is True if a file of the
    module is newer than all files of the package, and less than ``SYNC_S`` seconds old.
    """
    return _is_core_pending(
        stat_sources(sys.modules[CORE].__path__[0]), _stat_siblings(module_globals["__file__"])
    )


def _is_core_pending(core: dict, siblings: dict) -> bool:
    changed = max(mtime for mtime, _size in siblings.values()) / 1e9
    return changed > max(mtime for mtime, _size in core.values()) / 1e9 and time.time() - changed < SYNC_S


def _stat_siblings(path: str) -> dict:
    """Return :func:`stat_sources` entries for the sibling files that may belong to the same Salt module."""
    folder, name = os.path.split(path)
    prefix = os.path.join(folder, re.split(r"[_.]", name)[0])
    return {
        path: row for path, row in stat_sources(folder, recursive=False).items() if path.startswith(prefix)
    }


def _test_load(module_globals: dict, siblings: dict) -> None:
    """Execute this project's files among ``siblings`` in a scratch namespace, to test that they load.

    If one file fails, raise ImportError, so that the whole Salt module is rejected. For a partly loaded
    module, Salt would only report that a function is not available, and not that an upgrade is under way.

    :param siblings: Its keys are the paths of the files that may together form one Salt module.
    """
    try:
        for path in siblings:
            with open(path, "rb") as file:
                source = file.read()
            if b"\nrenew(globals())" in source:
                exec(compile(source, path, "exec", dont_inherit=True), module_globals | {"_TRIED": True})
    except Exception as exc:
        # Raise an ImportError whatever the cause, because Salt logs no traceback for that type.
        raise ImportError(UNDER_WAY) from exc


def _find_package_folder(path: str) -> str | None:
    """Return the package folder that belongs to a Salt module; synced code wins over installed code."""
    base = os.path.dirname(os.path.dirname(os.path.realpath(path)))
    folders = [os.path.join(base, name, CORE) for name in ("utils", "_utils")]
    return next(filter(os.path.isdir, folders), None)


def stat_sources(folder: str, recursive: bool = True) -> dict:
    """Return ``{path: (mtime, size)}`` for the sources and archives in a folder, and by default below it."""
    stats = {}
    for entry in os.scandir(folder):
        try:
            if entry.name.endswith((".py", ".zip")):
                status = entry.stat()
                stats[entry.path] = (status.st_mtime_ns, status.st_size)
            elif recursive and entry.is_dir() and entry.name != "__pycache__":
                stats |= stat_sources(entry.path)
        except FileNotFoundError:
            # Skip a file or folder that a running sync has just removed.
            continue
    return stats


def _reimport_package(folder: str) -> None:
    """Replace the imported package with the one in a folder, and drop all imported submodules."""
    spec = importlib.util.spec_from_file_location(CORE, os.path.join(folder, "__init__.py"))
    package = importlib.util.module_from_spec(spec)  # type: ignore[arg-type]
    # Load the new package before dropping the old, so that a damaged archive cannot break running code.
    spec.loader.exec_module(package)  # type: ignore[union-attr]
    end = time.monotonic() + IMPORT_WAIT_S
    while True:
        # Hold the import lock, so that no other thread can begin an import while the modules are swapped.
        _imp.acquire_lock()
        try:
            submodules = [name for name in list(sys.modules) if name.startswith(f"{CORE}.")]
            # Wait up to IMPORT_WAIT_S until no thread is importing a submodule, because that import would
            # fail if the submodule were dropped.
            if not _is_importing() or time.monotonic() > end:
                for name in submodules:
                    del sys.modules[name]
                sys.modules[CORE] = package
                return
        finally:
            _imp.release_lock()
        time.sleep(0.01)


def _is_importing() -> bool:
    """Return whether a thread has a submodule's lock, which it takes before the module is in sys.modules."""
    locks = importlib._bootstrap._module_locks  # type: ignore[attr-defined]
    return any(name.startswith(f"{CORE}.") for name in list(locks))


def _delete_functions(module_globals: dict) -> None:
    for name, value in list(module_globals.items()):
        # not isinstance(): some objects that Salt left here fail when asked for their class
        if type(value) is types.FunctionType and value.__module__ == module_globals["__name__"]:
            del module_globals[name]
