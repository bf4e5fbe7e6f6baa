"""Reads and writes this project's own files on a master.

There are three parts: the *served copy*, from which the file server gives the nodes their states and code;
the modules that the master itself loads; and the *drop-in*, this project's file in ``master.d``. An
installation, an upgrade, their rollback and the removal each write one :class:`Deployment`.
"""

from __future__ import annotations

import contextlib
import errno
import os
import pwd
import shutil
import stat
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pve_corosync.adapters import salt_config
from pve_corosync.adapters.installation import get_served_folder
from pve_corosync.node import files
from pve_corosync.setup.archive_importer import ARCHIVE
from pve_corosync.setup.packing import pack_package

#: the files below a folder, as ``{relative path: content}``.
Tree = dict[str, bytes]
#: the kinds of this project's Salt modules that setup installs for the master itself. Each is a folder below
#: ``extension_modules``.
MASTER_KINDS = ("utils", "modules", "output", "runners", "states")
#: the path of the Python package among this project's files on the master's file server (the served copy).
PACKAGE = "states/_utils/pve_corosync/"
#: a line by which a Salt module of any release is recognized as this project's.
SIGNATURE = b"from pve_corosync.node.upgrade import renew\n"


@dataclass(frozen=True)
class Deployment:
    """The content of all of this project's files on a master. An empty deployment means "not installed"."""

    #: this project's files on the master's file server, in the folders ``states`` and ``docs``
    served: Tree = field(default_factory=dict)
    code: Tree = field(default_factory=dict)  #: the master's own modules, below ``extension_modules``
    drop_in: bytes = b""
    is_private: bool = False  #: only root and the master's user may read the drop-in


def build_deployment(settings: Mapping[str, Any], is_private: bool = False, packs: bool = True) -> Deployment:
    """Return the deployment of the running release, with these settings of the master in the drop-in.

    :param is_private: Whether only root and the master's user may read the drop-in.
    :param packs: Whether to serve the Python package as one archive, and not file by file.
    """
    base = Path(__file__).resolve().parents[3]
    # The code runs either from a Git checkout, or from the package that pip has installed.
    states = base / "states" if (base / "states").is_dir() else base
    served = _read_tree(states, "states") | _read_tree(states.parent / "docs", "docs")
    if packs:
        names = [name for name in served if name.startswith(PACKAGE) and name.endswith(".py")]
        sources = {name.removeprefix(PACKAGE): served.pop(name) for name in names}
        served |= {PACKAGE + name: data for name, data in pack_package(sources).items()}
    code = {
        name.removeprefix("states/_"): data
        for kind in MASTER_KINDS
        for name, data in served.items()
        if name.startswith(f"states/_{kind}/") and name != f"states/_{kind}/__init__.py"
    }
    drop_in = salt_config.HEADER + salt_config.format_yaml(settings) if settings else ""
    return Deployment(served, code, drop_in.encode(), is_private and bool(settings))


class MasterDisk:
    """Reads and writes a :class:`Deployment` at its paths on this master."""

    def __init__(self, opts: Mapping[str, Any]):
        self.link = get_served_folder(opts)
        self.modules = Path(opts["extension_modules"])
        self.drop_in = Path(opts["conf_file"]).parent / salt_config.DROP_IN
        self.pidfile = opts["pidfile"]
        self.user = opts["user"]
        self.code_names = build_deployment({}, packs=False).code.keys()
        self.can_serve_archive = not salt_config.is_hidden(opts, PACKAGE.removeprefix("states/") + ARCHIVE)

    def read(self) -> Deployment:
        """Return what is deployed now."""
        with _acting_as_owner(self.modules):
            code = {
                name: data
                for kind in MASTER_KINDS
                for name, data in _read_tree(self.modules / kind, kind).items()
                if name.startswith("utils/pve_corosync/")
                or SIGNATURE in data
                or (name in self.code_names and b"pve_corosync" in data)
            }
        drop_in = files.read(str(self.drop_in)) or b""
        is_private = bool(drop_in) and not self.drop_in.stat().st_mode & stat.S_IROTH
        return Deployment(_read_tree(self.link), code, drop_in, is_private)

    def list_foreign_modules(self, present: Deployment) -> list[str]:
        """Return the administrator's modules that have the name of one of this project's."""
        undeployed = self.code_names - present.code.keys()
        return sorted(name for name in undeployed if (self.modules / name).exists())

    def require_access(self) -> None:
        """Raise OSError unless this process may write the served copy and the drop-in."""
        for path in (self.link.parent, self.drop_in.parent):
            if not os.access(folder := _find_existing(path), os.W_OK):
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(folder))

    def is_loaded(self) -> bool:
        """Return whether the master has started since the served copy and the drop-in were last written."""
        written = max(files.changed(str(path)) for path in (self.link, self.drop_in))
        return files.changed(self.pidfile) >= written

    def write(self, wanted: Deployment) -> None:
        """Make the files on this master match a deployment. Parts that match already are not written."""
        present = self.read()
        if present.served != wanted.served:
            self._switch_copy(wanted.served)
        # Write the master's modules directly. saltutil.sync_all would also delete those of the
        # administrator's modules that the environment `base` does not serve.
        with _acting_as_owner(self.modules):
            _update_tree(self.modules, present.code, wanted.code)
            _delete_orphaned_bytecode(self.modules)
            if not wanted.code:
                shutil.rmtree(self.modules / "utils/pve_corosync", ignore_errors=True)
        if not wanted.drop_in:
            self.drop_in.unlink(missing_ok=True)
        elif (present.drop_in, present.is_private) != (wanted.drop_in, wanted.is_private):
            self._write_drop_in(wanted)

    def _write_drop_in(self, wanted: Deployment) -> None:
        self.drop_in.parent.mkdir(exist_ok=True)
        files.replace(str(self.drop_in), wanted.drop_in, 0o600 if wanted.is_private else 0o644)
        # The master's user must be able to read the drop-in. Salt ignores a main configuration file that it
        # may not read, but fails on such a drop-in.
        if wanted.is_private and self.user != "root":
            os.chown(self.drop_in, -1, pwd.getpwnam(self.user).pw_gid)
            self.drop_in.chmod(0o640)

    def _switch_copy(self, served: Tree) -> None:
        """Replace the served copy atomically, by switching a symbolic link; remove it if ``served`` is empty.

        A node that synced from an incomplete copy would delete the files that are missing there.
        """
        home = self.link.parent
        outdated = list(home.glob("copy-*"))
        if served:
            home.mkdir(parents=True, exist_ok=True)
            copy = Path(tempfile.mkdtemp(prefix="copy-", dir=home))
            copy.chmod(0o755)
            _update_tree(copy, {}, served)
            (copy / "link").symlink_to(copy.name)
            (copy / "link").replace(self.link)
        else:
            self.link.unlink()
        for folder in outdated:
            shutil.rmtree(folder)
        if not any(home.iterdir()):
            home.rmdir()


def _read_tree(root: Path, prefix: str = "") -> Tree:
    return {
        str(prefix / Path(folder, name).relative_to(root)): Path(folder, name).read_bytes()
        for folder, _subfolders, names in os.walk(root, followlinks=True)
        for name in names
        if not folder.endswith("__pycache__")
    }


def _update_tree(root: Path, present: Tree, wanted: Tree) -> None:
    for name, data in wanted.items():
        if present.get(name) != data:
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            files.replace(str(root / name), data, durable=False)
    for name in present.keys() - wanted.keys():
        (root / name).unlink()


def _delete_orphaned_bytecode(modules: Path) -> None:
    """Delete the bytecode of this project's modules whose source is gone, also since an earlier upgrade.

    Salt loads a module from ``__pycache__`` even without its source (``_refresh_file_mapping`` in
    salt/loader/lazy.py).
    """
    for kind in MASTER_KINDS:
        for bytecode in (modules / kind).glob("__pycache__/*.pyc"):
            source = modules / kind / f"{bytecode.name.partition('.')[0]}.py"
            if not source.exists() and b"pve_corosync" in bytecode.read_bytes():
                bytecode.unlink()


def _find_existing(folder: Path) -> Path:
    """Return ``folder`` if it exists, or else its nearest parent that exists."""
    return next(path for path in (folder, *folder.parents) if path.exists())


@contextlib.contextmanager
def _acting_as_owner(folder: Path) -> Iterator[None]:
    """If this process is root, run the block as the owner of a folder, or of its nearest existing parent.

    Salt's own sync must be able to write there too, so the new files must belong to that owner.
    """
    owner = _find_existing(folder).stat()
    with contextlib.ExitStack() as stack:
        if os.geteuid() == 0:
            stack.callback(os.setegid, os.getegid())
            stack.callback(os.seteuid, 0)
            os.setegid(owner.st_gid)
            os.seteuid(owner.st_uid)
        yield
