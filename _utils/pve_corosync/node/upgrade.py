"""Reloading this package in a running process after an upgrade.

A long-running process such as a minion keeps its imported modules, and so does every job that it forks.
After an upgrade, new Salt modules would run against the old core. So each Salt module begins with

    from pve_corosync.node.upgrade import renew

    renew(globals())

This also works with an earlier release in memory: Python looks for this file in that release's folder, which
holds the new release by then. A downgrade works too, if the older release's modules call this function.

``saltutil.sync_all`` copies ``_modules`` first and ``_utils`` among the last, seconds or minutes later. Until
then, a module that needs the new core reports that an upgrade is under way.

Shipping the core as one ``.zip`` would not close that gap. Salt syncs it just as late, overwriting in place
(salt/utils/extmods.py). It does not put it on ``sys.path``, and a checkout or GitFS would need it built.
"""

from __future__ import annotations

import _imp
import contextlib
import importlib.util
import os
import re
import sys
import threading
import time
import types

CORE = __name__.partition(".")[0]
#: seconds to wait for imports in other threads.
PATIENCE_S = 5.0
#: seconds after a sync of Salt modules during which the core may still arrive.
SYNC_S = 300.0
UNDER_WAY = "an upgrade is under way here, try again in some seconds"


def renew(salt_file: dict) -> None:
    """Drop this package's imported modules if its files on disk have changed.

    :param salt_file: ``globals()`` of a file that Salt is loading. Salt executes it in the module object of
        its previous version and would still offer removed functions, so the old functions are deleted.
    :raises ImportError: the file was synced, but the core was not yet.
    """
    if "_TRIED" in salt_file:
        return
    with vars(sys.modules[CORE]).setdefault("lock", threading.Lock()):
        folder = _beside(salt_file["__file__"]) or sys.modules[CORE].__path__[0]
        known = getattr(sys.modules[CORE], "imported", None)
        now = _on_disk(folder)
        if known != now:
            if known != {}:  # empty until the first Salt module is loaded
                _import_anew(folder)
            sys.modules[CORE].imported = now  # type: ignore[attr-defined]
    kin = _kin(salt_file["__file__"])
    if salt_file.get("_CORE") != now | kin:
        _take_out_functions(salt_file)
        if _lacks_core(now, kin):
            _try_out(salt_file, kin)
        salt_file["_CORE"] = now | kin


def is_under_way(salt_file: dict) -> bool:
    """Return whether a Salt module was synced and its core may still be pending."""
    return _lacks_core(_on_disk(sys.modules[CORE].__path__[0]), _kin(salt_file["__file__"]))


def _lacks_core(core: dict, kin: dict) -> bool:
    changed = max(at for at, _size in kin.values()) / 1e9
    return changed > max(at for at, _size in core.values()) / 1e9 and time.time() - changed < SYNC_S


def _kin(path: str) -> dict:
    """Return :func:`_on_disk` entries for the sibling files that may belong to the same Salt module."""
    folder, name = os.path.split(path)
    begin = os.path.join(folder, re.split(r"[_.]", name)[0])
    return {path: row for path, row in _on_disk(folder, deep=False).items() if path.startswith(begin)}


def _try_out(salt_file: dict, kin: dict) -> None:
    """Execute this project's files among ``kin`` in a scratch namespace, to test that they load.

    If one fails, all fail: for a partly loaded module, Salt would report that the function is not available.
    """
    try:
        for path in kin:
            with open(path, "rb") as file:
                source = file.read()
            if b"\nrenew(globals())" in source:
                exec(compile(source, path, "exec", dont_inherit=True), salt_file | {"_TRIED": True})
    except Exception as exc:
        raise ImportError(UNDER_WAY) from exc  # Salt logs no traceback for an ImportError


def _beside(path: str) -> str | None:
    """Return the package folder that belongs to a Salt module; synced code wins over installed code."""
    base = os.path.dirname(os.path.dirname(os.path.realpath(path)))
    folders = [os.path.join(base, name, CORE) for name in ("utils", "_utils")]
    return next(filter(os.path.isdir, folders), None)


def _on_disk(folder: str, deep: bool = True) -> dict:
    """Return ``{path: (mtime, size)}`` for the source files in a folder; recursively if ``deep``."""
    found = {}
    for entry in os.scandir(folder):
        with contextlib.suppress(FileNotFoundError):  # a sync is removing it
            if entry.name.endswith(".py"):
                found[entry.path] = (entry.stat().st_mtime_ns, entry.stat().st_size)
            elif deep and entry.is_dir() and entry.name != "__pycache__":
                found |= _on_disk(entry.path)
    return found


def _import_anew(folder: str) -> None:
    """Replace the imported package with the one in a folder, and drop all imported submodules."""
    end = time.monotonic() + PATIENCE_S
    while True:
        _imp.acquire_lock()  # no thread begins an import now
        try:
            parts = [name for name in list(sys.modules) if name.startswith(f"{CORE}.")]
            # a thread that is importing a submodule would fail if it were removed
            if not any(map(_is_loading, parts)) or time.monotonic() > end:
                for name in parts:
                    del sys.modules[name]
                break
        finally:
            _imp.release_lock()
        time.sleep(0.01)
    spec = importlib.util.spec_from_file_location(CORE, os.path.join(folder, "__init__.py"))
    sys.modules[CORE] = importlib.util.module_from_spec(spec)  # type: ignore[arg-type]
    spec.loader.exec_module(sys.modules[CORE])  # type: ignore[union-attr]


def _is_loading(name: str) -> bool:
    return getattr(sys.modules[name].__spec__, "_initializing", False)


def _take_out_functions(salt_file: dict) -> None:
    for name, value in list(salt_file.items()):
        # not isinstance(): some objects that Salt left here fail when asked for their class
        if type(value) is types.FunctionType and value.__module__ == salt_file["__name__"]:
            del salt_file[name]
