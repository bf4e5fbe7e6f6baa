"""
Import this project's package in the minion's own process, so that its jobs inherit it. No grain is set.

Salt forks each job from the minion, and a job that imports the package itself spends more CPU on that than on
its work. Grains are the only custom code that a minion runs without being configured to: at its start, and
after each sync. A job still notices by itself if other code has been synced since (``node/upgrade.py``).

Any other process is left alone, and so is a minion without Corosync.

.. versionadded:: 0.9.0
"""

import importlib
import logging
import os
import pkgutil
import shutil
import sys

IS_NODE_DAEMON = os.path.basename(sys.argv[0]) == "salt-minion" and bool(shutil.which("corosync-cfgtool"))

if IS_NODE_DAEMON:
    from pve_corosync.node.upgrade import renew

    renew(globals())

log = logging.getLogger(__name__)

#: the modules that the jobs of a run, of status and of the watch import; a package includes all its modules.
PRELOADED = (
    *("api", "cluster", "conf", "node", "pillar", "tools"),
    *("adapters.cached_pillar", "adapters.salt_module", "fleet.node_view", "plan.phases"),
)


def __virtual__() -> bool:
    return IS_NODE_DAEMON


def preload() -> dict:
    """Import the modules, and cache the digest of the code that nodes report. Return no grains."""
    for name in PRELOADED:
        _import_tree(f"pve_corosync.{name}")
    try:
        importlib.import_module("pve_corosync.node.files").digest_core()
    except Exception:
        # A sync may be replacing the files that the digest covers. Preloading is optional, so go on.
        log.debug("the digest is not preloaded", exc_info=True)
    return {}


def _import_tree(name: str) -> None:
    try:
        module = importlib.import_module(name)
    except Exception:  # a sync is under way, or a library is missing: a job that needs the module reports it
        log.debug("%s is not preloaded", name, exc_info=True)
        return
    for child in pkgutil.iter_modules(getattr(module, "__path__", []), f"{name}."):
        _import_tree(child.name)
