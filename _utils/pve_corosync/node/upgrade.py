"""An upgrade under a running process.

A process that lives on, such as that of a minion, keeps what it has imported, and so does every job that it
forks. After an upgrade, new files of Salt's folders would work with an old core. So each of them begins with

    from pve_corosync.node.upgrade import renew

    renew(globals())

With an earlier release in memory that works, too: Python looks for this file in the folder of that release,
where the new one lies by then. So does a downgrade, to a release whose files call this function.

``saltutil.sync_all`` copies ``_modules`` first and ``_utils`` among the last, seconds or minutes later. Files
that do not fit the core yet say so.

The core as one ``.zip`` would not end that. Salt syncs such a file, but as late, and overwrites it in place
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
#: how long the imports of other threads are waited for, in seconds.
PATIENCE_S = 5.0
#: for so long after files of Salt's have come, the core may still be on its way, in seconds.
SYNC_S = 300.0
UNDER_WAY = "an upgrade is under way here, try again in some seconds"


def renew(salt_file: dict) -> None:
    """Forget all of this package that was imported from other files than are on the disk now.

    :param salt_file: ``globals()`` of a file that Salt is loading. Salt executes it in the module of its
        predecessor, and would still offer functions that only that one had: they are taken out.
    :raises ImportError: it was synced, and the core was not yet.
    """
    if "_TRIED" in salt_file:
        return
    with vars(sys.modules[CORE]).setdefault("lock", threading.Lock()):
        folder = _beside(salt_file["__file__"]) or sys.modules[CORE].__path__[0]
        known = getattr(sys.modules[CORE], "imported", None)
        now = _on_disk(folder)
        if known != now:
            if known != {}:  # nothing is noted before the first of Salt's files
                _import_anew(folder)
            sys.modules[CORE].imported = now  # type: ignore[attr-defined]
    kin = _kin(salt_file["__file__"])
    if salt_file.get("_CORE") != now | kin:
        _take_out_functions(salt_file)
        if _lacks_core(now, kin):
            _try_out(salt_file, kin)
        salt_file["_CORE"] = now | kin


def is_under_way(salt_file: dict) -> bool:
    """Tell whether a file of Salt's has come, and the core that belongs to it may still come."""
    return _lacks_core(_on_disk(sys.modules[CORE].__path__[0]), _kin(salt_file["__file__"]))


def _lacks_core(core: dict, kin: dict) -> bool:
    changed = max(at for at, _size in kin.values()) / 1e9
    return changed > max(at for at, _size in core.values()) / 1e9 and time.time() - changed < SYNC_S


def _kin(path: str) -> dict:
    """Return what :func:`_on_disk` does of the files beside one that can be parts of the same module."""
    folder, name = os.path.split(path)
    begin = os.path.join(folder, re.split(r"[_.]", name)[0])
    return {path: row for path, row in _on_disk(folder, deep=False).items() if path.startswith(begin)}


def _try_out(salt_file: dict, kin: dict) -> None:
    """Execute this project's files among some apart from the process.

    If one fails, all do: of a module that is there in part, Salt would say that its function is not there.
    """
    try:
        for path in kin:
            with open(path, "rb") as file:
                source = file.read()
            if b"\nrenew(globals())" in source:
                exec(compile(source, path, "exec", dont_inherit=True), salt_file | {"_TRIED": True})
    except Exception as exc:
        raise ImportError(UNDER_WAY) from exc  # Salt logs no traceback of this one


def _beside(path: str) -> str | None:
    """Return the folder of the package that came with a file of Salt's; synced code wins over installed."""
    base = os.path.dirname(os.path.dirname(os.path.realpath(path)))
    folders = [os.path.join(base, name, CORE) for name in ("utils", "_utils")]
    return next(filter(os.path.isdir, folders), None)


def _on_disk(folder: str, deep: bool = True) -> dict:
    """Return ``{path: (time of change, size)}`` of all source files below a folder, or in it."""
    found = {}
    for entry in os.scandir(folder):
        with contextlib.suppress(FileNotFoundError):  # a sync is removing it
            if entry.name.endswith(".py"):
                found[entry.path] = (entry.stat().st_mtime_ns, entry.stat().st_size)
            elif deep and entry.is_dir() and entry.name != "__pycache__":
                found |= _on_disk(entry.path)
    return found


def _import_anew(folder: str) -> None:
    """Put the package of a folder in place of the one that was imported, without any of its parts."""
    end = time.monotonic() + PATIENCE_S
    while True:
        _imp.acquire_lock()  # no thread begins an import now
        try:
            parts = [name for name in list(sys.modules) if name.startswith(f"{CORE}.")]
            # a thread that is importing one would fail if that were gone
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
        # of what Salt left there, some can no longer be asked for its class
        if type(value) is types.FunctionType and value.__module__ == salt_file["__name__"]:
            del salt_file[name]
