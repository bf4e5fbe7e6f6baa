"""Salt extension: keep the Corosync quorum of a Proxmox VE cluster."""

import os
import sys
from importlib.abc import MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path

KINDS = ("modules", "states", "runners", "beacons", "grains", "output", "wrapper", "utils")
CORE = "pve_corosync"


class Core(MetaPathFinder):
    """An import finder that supplies this extension's ``pve_corosync`` if ``sys.path`` has no such package.

    While Salt loads a file, it appends the folder of synced utils to ``sys.path`` (salt/loader/lazy.py), but
    never the folder of an extension. This finder is asked after ``sys.path``, so synced code takes
    precedence, even over a newer installed package. An entry in ``sys.path`` would hide the synced code.

    :param folder: The folder that contains the package.
    """

    def __init__(self, folder: str):
        self.folder = folder

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Return the spec of ``pve_corosync``, or None for any other name (importlib.abc.MetaPathFinder)."""
        return PathFinder.find_spec(fullname, [self.folder]) if fullname == CORE and path is None else None


def loader_dirs() -> dict[str, list[str]]:
    """Return the folders Salt's loader searches, by loader type; works for wheels and editable installs."""
    here = Path(__file__).parent
    # A wheel has the code in ``sls/``, the folder for ``file_roots``. An editable install has the code at the
    # top of its checkout.
    base = here / "sls" if (here / "sls").is_dir() else here.parents[1]
    folders = {kind: str(base / f"_{kind}") for kind in KINDS}
    if not any(isinstance(finder, Core) for finder in sys.meta_path):
        sys.meta_path.append(Core(folders["utils"]))
    dirs = {kind: [_set_apart_from_salt(folder)] for kind, folder in folders.items()}
    dirs["modules"].append(str(here / "modules"))
    return dirs


def _set_apart_from_salt(folder: str) -> str:
    """Return a path of the same folder that does not begin with the path of Salt's own package.

    salt-ssh of Salt 3006 does not send modules whose path begins with ``…/site-packages/salt``
    (``mod_data`` in salt/client/ssh/__init__.py), and ``…/site-packages/saltext`` does.
    """
    before, saltext, after = folder.rpartition(f"{os.sep}saltext{os.sep}")
    return f"{before}{os.sep}{os.curdir}{saltext}{after}" if saltext else folder
