"""Imports the package from one zip archive. Setup serves this file as the package's ``__init__.py``.

Salt's sync asks the master for each file in turn, so the number of files decides how long a highstate takes.

Nothing is unpacked, so there is no copy to protect or to delete. A process reads the whole archive once, and
keeps running that release even if a sync replaces the archive. Python's ``zipimport`` would read the file
again for each module, and keeps no bytecode. A module's ``__file__`` is the path that it would have without
the archive.

Each access to ``/etc/pve`` starts a process that runs this file. To start quickly, the file imports few
modules, and not ``zipfile``.
"""

from __future__ import annotations

import marshal
import os
import struct
import sys
import zlib
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import CodeType

#: empty, so that Salt's loader of utils exposes no function of this file.
__load__ = ()

CORE = "pve_corosync"
#: the archive's name, which sorts before ``__init__.py``. Salt syncs files in the order of their names and
#: stops at an error, so a node never gets a new ``__init__.py`` before its archive.
ARCHIVE = "__code__.zip"
#: the modules that the master's file server gives the nodes as plain files too, beside the package's zip
#: archive. Running processes of any release import the first two to reload the package after an upgrade, and
#: the others are started as programs. An alarm timer of 0.13.0 to 0.16.0 removes itself if ``watch_alarm.py``
#: is missing.
LOOSE = (
    "node/__init__.py",
    "node/upgrade.py",
    "node/etc_pve.py",
    "node/watch_alarm.py",
    "node/write_guard.py",
)
#: the size in bytes of the archive's checksum. It is the zip comment at the end, and covers all bytes before
#: it.
CHECKSUM_SIZE = 8
#: the header before each file of a zip: CRC, compressed size, size, and the lengths of name and extra field.
_HEADER = struct.Struct("<14x3L2H")
_HEADER_MARK = b"PK\x03\x04"
#: the size of the header of a bytecode file (PEP 552).
_BYTECODE_HEADER_SIZE = 16
#: what ``marshal`` raises for damaged bytecode. Before 3.12.8, Python keeps a file that a full disk has cut
#: short.
_BYTECODE_ERRORS = (EOFError, ValueError, TypeError)


def compute_checksum(archive: bytes) -> bytes:
    return b"%08x" % zlib.crc32(memoryview(archive)[:-CHECKSUM_SIZE])


class Archive:
    """The source files of one release, in memory."""

    def __init__(self, folder: str):
        self.folder = folder
        self.path = f"{folder}/{ARCHIVE}"
        self.data = self._read_whole()
        #: ``{path in the archive: (CRC, uncompressed size, the slice of data with the compressed file)}``
        self.entries: dict[str, tuple[int, int, slice]] = {}
        end = 0
        while self.data.startswith(_HEADER_MARK, end):
            crc, compressed, size, name_size, extra_size = _HEADER.unpack_from(self.data, end)
            name_start = end + _HEADER.size
            start = name_start + name_size + extra_size
            end = start + compressed
            name = self.data[name_start : name_start + name_size].decode()
            self.entries[name] = (crc, size, slice(start, end))

    def _read_whole(self) -> bytes:
        try:
            with open(self.path, "rb") as file:
                data = file.read()
            if data.endswith(compute_checksum(data)):
                return data
            problem = "is incomplete or damaged"
        except OSError as exc:
            problem = f"cannot be read ({exc.strerror})"
        # Raise an ImportError, because Salt shows the text of that exception and logs no traceback for it.
        raise ImportError(
            f"{self.path} {problem}. Check that the disk has room, and run on that machine:"
            " salt-call saltutil.sync_all (salt-run, if it is the master)"
        )

    def read(self, name: str) -> bytes:
        _crc, _size, place = self.entries[name]
        return zlib.decompress(self.data[place], -zlib.MAX_WBITS)

    def read_sources(self, on_disk: dict[str, bytes]) -> dict[str, bytes]:
        """Return ``{relative path: content}`` of the package's source files.

        :param on_disk: The files beside the archive. The modules in :data:`LOOSE` are taken from these.
        """
        return {name: on_disk.get(name, b"") if name in LOOSE else self.read(name) for name in self.entries}

    def find_spec(self, module: str) -> ModuleSpec | None:
        stem = module.removeprefix(f"{CORE}.").replace(".", "/")
        is_package = f"{stem}/__init__.py" in self.entries
        name = f"{stem}/__init__.py" if is_package else f"{stem}.py"
        if name not in self.entries:
            return None
        loader = _Loader(module, self, name)
        spec = ModuleSpec(module, loader, origin=loader.path)
        spec.has_location = True
        if is_package:
            location = f"{self.path}/{stem}"
            spec.submodule_search_locations = [location]
            sys.path_importer_cache[location] = _Listing(self, f"{stem}/")  # type: ignore[assignment]
        return spec


class _Loader(SourceFileLoader):
    """Loads one module from the archive, and keeps its bytecode on disk.

    The base class calls :meth:`get_data` with two paths: that of the source, and that of the bytecode.
    """

    def __init__(self, module: str, archive: Archive, entry: str):
        super().__init__(module, f"{archive.folder}/{entry}")
        self.archive = archive
        self.entry = entry
        self.has_damaged_bytecode = False

    def get_code(self, fullname: str) -> CodeType | None:
        """Return the module's code. Damaged bytecode counts as missing, so Python compiles it again."""
        try:
            return super().get_code(fullname)
        except _BYTECODE_ERRORS:
            self.has_damaged_bytecode = True
            return super().get_code(fullname)

    def get_resource_reader(self, name: str | None = None) -> None:  # type: ignore[override]
        """Return no reader, because the module's folder does not exist.

        Python 3.15 lists a package through its reader when it formats the error for a missing module.
        """

    def path_stats(self, path: str) -> dict[str, int]:
        """Return the source's CRC in place of its modification time, so that bytecode is tied to the content.

        Processes of two releases may write the same bytecode file in turn.
        """
        crc, size, _place = self.archive.entries[self.entry]
        return {"mtime": crc, "size": size}

    def get_data(self, path: str) -> bytes:
        if path == self.path:
            return self.archive.read(self.entry)
        if self.has_damaged_bytecode:
            raise FileNotFoundError(path)
        return super().get_data(self._locate_bytecode(path))

    def set_data(self, path: str, data: bytes, **_options: int) -> None:  # type: ignore[override]
        if os.path.exists(self.archive.path):
            # After the project has been removed, writing bytecode would create its folder again.
            super().set_data(self._locate_bytecode(path), data, _mode=0o644)

    def _locate_bytecode(self, usual_path: str) -> str:
        """Return the path of this module's bytecode, in the one ``__pycache__`` beside the archive.

        No subpackage gets a folder: on a master, such a folder made by root would block a downgrade.
        """
        suffix = os.path.basename(usual_path).partition(".")[2]
        return f"{self.archive.folder}/__pycache__/{self.name}.{suffix}"


class _Listing:
    """Answers ``pkgutil.iter_modules`` for one package."""

    def __init__(self, archive: Archive, folder: str):
        self.archive = archive
        self.folder = folder

    def iter_modules(self, prefix: str = "") -> list[tuple[str, bool]]:
        modules = []
        for path in self.archive.entries:
            name = path.removeprefix(self.folder).removesuffix(".py").removesuffix("/__init__")
            if path.startswith(self.folder) and "/" not in name and name != "__init__":
                modules.append((prefix + name, path.endswith("/__init__.py")))
        return modules

    def find_spec(self, module: str, target: object = None) -> None:
        """Return None. Python calls this only for a module that ``_Finder`` has not found in the archive."""


class _Finder:
    """Finds the package's modules in the archive of the release that is imported now.

    After a downgrade to a release without an archive, it finds nothing. A process keeps its first finder
    across upgrades, so every later release must keep the method ``archive.find_spec``.
    """

    def find_spec(self, module: str, path: object = None, target: object = None) -> ModuleSpec | None:
        current = getattr(sys.modules.get(CORE), "archive", None)
        return current.find_spec(module) if current and module.startswith(f"{CORE}.") else None


def _remove_damaged_bytecode(path: str) -> None:
    """Delete the bytecode of this file if it is damaged.

    Python's own loader reads that bytecode, so the next process would fail before any line of this file runs.
    The process that has written the bytecode must therefore check it.
    """
    try:
        with open(path, "rb") as file:
            data = file.read()
        try:
            marshal.loads(data[_BYTECODE_HEADER_SIZE:])
        except _BYTECODE_ERRORS:
            os.unlink(path)
    except OSError:
        # Nothing needs deleting if Python wrote no bytecode, or another process has deleted the file.
        pass


if __spec__ and __spec__.cached:
    _remove_damaged_bytecode(__spec__.cached)
if __name__ == CORE:
    # Python is importing this file as pve_corosync/__init__.py. Read the archive, register the finder for its
    # modules, and run the package's real __init__.py from the archive. Setup and Salt's loader of utils
    # import this file under other names, and skip this block.
    archive = Archive(os.path.dirname(__file__))
    if not any(type(finder).__module__ == CORE for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())
    exec(_Loader(CORE, archive, "__init__.py").get_code(CORE))  # type: ignore[arg-type]
