"""Imports the package from one archive. Setup serves this file as the package's ``__init__.py``.

Salt's sync asks the master for each file in turn, so the number of files decides how long a highstate takes.

Nothing is unpacked, so there is no copy to protect or to delete. A process reads the whole archive once, and
keeps that release whatever a sync does meanwhile. Python's ``zipimport`` would read the file again for each
module, and keeps no bytecode. A module's ``__file__`` is the path that it would have without the archive.

Each access to ``/etc/pve`` starts a process that runs this file, so it imports little: no ``zipfile``.
"""

from __future__ import annotations

import marshal
import os
import struct
import sys
import zlib
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import CodeType

#: what Salt's loader of utils offers of this file.
__load__ = ()

CORE = "pve_corosync"
#: Salt copies in the order of the names, and stops at an error: ``__init__.py`` never precedes its archive.
ARCHIVE = "__code__.zip"
#: also served as files: what running processes of any release import to renew themselves, and the programs.
LOOSE = (
    "node/__init__.py",
    "node/upgrade.py",
    "node/etc_pve.py",
    "node/watch_alarm.py",
    "node/write_guard.py",
)
#: the archive ends with its comment, which is the checksum of all bytes before it.
CHECKSUM_SIZE = 8
#: the header before each file of a zip: CRC, compressed size, size, and the lengths of name and extra field.
_HEADER = struct.Struct("<14x3L2H")
_HEADER_MARK = b"PK\x03\x04"
#: the size of the header of a bytecode file (PEP 552).
_BYTECODE_HEADER_SIZE = 16
#: the errors of ``marshal`` for damaged bytecode. Before 3.12.8, Python keeps what a full disk has cut short.
_BYTECODE_ERRORS = (EOFError, ValueError, TypeError)


def compute_checksum(archive: bytes) -> bytes:
    return b"%08x" % zlib.crc32(memoryview(archive)[:-CHECKSUM_SIZE])


class Archive:
    """The source files of one release, in memory."""

    def __init__(self, folder: str):
        self.folder = folder
        self.path = f"{folder}/{ARCHIVE}"
        self.data = self._read_whole()
        #: ``{relative path: (CRC, size, its place in the data)}``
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
        raise ImportError(  # Salt shows its text, and logs no traceback
            f"{self.path} {problem}. Check that the disk has room, and run on that machine:"
            " salt-call saltutil.sync_all (salt-run, if it is the master)"
        )

    def read(self, name: str) -> bytes:
        _crc, _size, place = self.entries[name]
        return zlib.decompress(self.data[place], -zlib.MAX_WBITS)

    def read_sources(self, on_disk: dict[str, bytes]) -> dict[str, bytes]:
        """Return ``{relative path: content}`` of the code that runs, given the files beside the archive."""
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
    """Loads one module. Python asks it for two paths: that of the source, and that of the bytecode."""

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

    def path_stats(self, path: str) -> dict[str, int]:
        """Tie the bytecode to the content: processes of two releases may write it in turn."""
        crc, size, _place = self.archive.entries[self.entry]
        return {"mtime": crc, "size": size}

    def get_data(self, path: str) -> bytes:
        if path == self.path:
            return self.archive.read(self.entry)
        if self.has_damaged_bytecode:
            raise FileNotFoundError(path)
        return super().get_data(self._locate_bytecode(path))

    def set_data(self, path: str, data: bytes, **_options: int) -> None:  # type: ignore[override]
        if os.path.exists(self.archive.path):  # or it would bring back the folder after a removal
            super().set_data(self._locate_bytecode(path), data, _mode=0o644)

    def _locate_bytecode(self, usual_path: str) -> str:
        """Use one folder for all: on a master, a package's folder made by root would block a downgrade."""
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
        """Python asks here only for a module that the archive lacks."""


class _Finder:
    """Asks the archive of the package that is imported now; after a downgrade there is none.

    The first finder of a process serves all later releases, so they must keep ``archive.find_spec``.
    """

    def find_spec(self, module: str, path: object = None, target: object = None) -> ModuleSpec | None:
        current = getattr(sys.modules.get(CORE), "archive", None)
        return current.find_spec(module) if current and module.startswith(f"{CORE}.") else None


def _remove_damaged_bytecode(path: str) -> None:
    """Delete the bytecode of this file if it is damaged.

    Python's own loader reads that bytecode, and the next process would fail before any line here runs. So the
    process that has written it must check it.
    """
    try:
        with open(path, "rb") as file:
            data = file.read()
        try:
            marshal.loads(data[_BYTECODE_HEADER_SIZE:])
        except _BYTECODE_ERRORS:
            os.unlink(path)
    except OSError:  # none was written, or another process has deleted it
        pass


if __spec__ and __spec__.cached:
    _remove_damaged_bytecode(__spec__.cached)
if __name__ == CORE:  # setup and Salt's loader of utils run this file under other names
    archive = Archive(os.path.dirname(__file__))
    if not any(type(finder).__module__ == CORE for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())
    exec(_Loader(CORE, archive, "__init__.py").get_code(CORE))  # type: ignore[arg-type]
