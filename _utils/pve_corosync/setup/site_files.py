"""Finds where setup may add pillar and top files to the administrator's, and records the added files."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pve_corosync.adapters import salt_config
from pve_corosync.adapters.installation import get_served_folder
from pve_corosync.node import files

PILLAR_ROOTS = "pillar_roots"
FILE_ROOTS = "file_roots"
#: the content of a top file: ``{environment: {pattern: [SLS]}}``.
Top = dict[str, dict[str, list[str]]]


@dataclass(frozen=True)
class Environment:
    """The files of one environment of the pillar or of the states."""

    #: the folder in which setup creates new files; None if the environment has no folder, or if the master
    #: also gets such files from Git or another backend
    root: Path | None = None
    #: the environment's top file, or the path at which to create it; None if it is not on this machine
    top: Path | None = None
    #: the content of the environment's top file if setup has created it and nobody has edited it; ``{}`` if
    #: setup may create it; None if setup may not write it
    own_top: Top | None = None
    #: ``{SLS name: value of its key corosync}`` of the pillar files named ``corosync*``. The value is None if
    #: the file is not plain YAML, or lacks the key.
    pillars: dict[str, Any] = field(default_factory=dict)


class SiteFiles:
    """The folders of a master's ``pillar_roots`` and ``file_roots``."""

    def __init__(self, opts: Mapping[str, Any]):
        self.opts = opts
        self.top_name = opts["state_top"].removeprefix("salt://")
        self.home = get_served_folder(opts).parent
        #: the JSON file that has ``{path: digest}`` of each file that setup has created
        self.record = self.home / "created.json"

    def read_pillar_environment(self, name: str) -> Environment | None:
        """Return the files of a pillar environment; None if the master does not have that environment.

        With any ``ext_pillar``, the master is assumed to have every environment.
        """
        roots = self._list_roots(PILLAR_ROOTS, name)
        if not roots and not self.opts["ext_pillar"]:
            return None
        pillars: dict[str, Any] = {}
        for root in reversed(roots):
            for path in [*root.glob("corosync*/init.sls"), *root.glob("corosync*.sls")]:
                data = salt_config.parse_yaml(path)
                sls = path.stem if path.parent == root else path.parent.name
                pillars[sls] = data.get("corosync") if isinstance(data, dict) else None
        return self._describe(PILLAR_ROOTS, name, may_create_top=True, pillars=pillars)

    def read_state_environment(self, name: str, is_pinned: bool) -> Environment:
        """Return the top file that assigns the states of an environment (``get_tops`` in salt/state.py).

        :param is_pinned: Whether the nodes have this environment as their ``saltenv``, and so read no other
            environment's top file.
        """
        home = name if is_pinned else self.opts.get("state_top_saltenv") or self._find_section(name)
        # Setup may create a top file only if the administrator has none in any environment. A further top
        # file would change how Salt merges the administrator's.
        return self._describe(FILE_ROOTS, str(home), {*self.list_tops(FILE_ROOTS)} <= {*self.list_unedited()})

    def list_tops(self, kind: str) -> list[Path]:
        """Return the top files on this machine, of all environments."""
        tops = [self._find_top(kind, name) for name in self.opts[kind]]
        tops += [path for path in self.list_created() if self._is_dynamic_top(kind, path)]
        return [*dict.fromkeys(filter(None, tops))]

    def has_remote(self, kind: str) -> bool:
        """Return whether the master also gets pillar or state files from Git, or from another backend.

        For the pillar only Git counts, and no other ``ext_pillar``.

        :param kind: :data:`PILLAR_ROOTS` or :data:`FILE_ROOTS`.
        """
        if kind == FILE_ROOTS:
            return self.opts["fileserver_backend"] != ["roots"]
        return any(isinstance(source, dict) and "git" in source for source in self.opts["ext_pillar"] or ())

    def _is_dynamic_top(self, kind: str, path: Path) -> bool:
        roots = self.opts[kind].get(salt_config.ANY_ENV, ())
        return any(path.match(f"{root.replace(salt_config.ANY_ENV, '*')}/{self.top_name}") for root in roots)

    def _describe(self, kind: str, name: str, may_create_top: bool, **more: Any) -> Environment:
        root = None if self.has_remote(kind) else next(iter(self._list_roots(kind, name)), None)
        if top := self._find_top(kind, name):
            own_top = salt_config.parse_yaml(top) if top in self.list_unedited() else None
        else:
            top, own_top = root and root / self.top_name, {} if root and may_create_top else None
        return Environment(root, top, own_top, **more)

    def _list_roots(self, kind: str, name: str) -> list[Path]:
        roots = self.opts[kind].get(name, self.opts[kind].get(salt_config.ANY_ENV, ()))
        paths = [Path(root.replace(salt_config.ANY_ENV, name)) for root in roots]
        return [path for path in paths if self.home not in path.parents]

    def _find_top(self, kind: str, name: str) -> Path | None:
        paths = (root / self.top_name for root in self._list_roots(kind, name))
        return next((path for path in paths if path.exists() or path.is_symlink()), None)

    def _find_section(self, name: str) -> str:
        """Return the environment whose top file assigns the states of the environment ``name``.

        That is ``name`` itself if it has a top file, and the top file of ``base`` has no section for it.
        Otherwise it is ``base``.
        """
        base = self._find_top(FILE_ROOTS, "base")
        is_in_base = base and re.search(rf"(?m)^['\"]?{re.escape(name)}['\"]?:", files.read_text(str(base)))
        return name if self._find_top(FILE_ROOTS, name) and not is_in_base else "base"

    def create(self, path: Path, text: str) -> None:
        """Write a pillar or top file, and record its digest, so that the removal can detect an edit."""
        record = self._read_record() | {str(path): files.sha256(text.encode())}
        files.replace(str(self.record), json.dumps(record).encode())
        path.parent.mkdir(parents=True, exist_ok=True)
        files.replace(str(path), text.encode())

    def list_created(self) -> list[Path]:
        """Return the files that setup has created, and that still exist."""
        return [path for path in map(Path, self._read_record()) if path.exists()]

    def list_unedited(self) -> list[Path]:
        """Return the files that setup has created, and that nobody has changed since."""
        record = self._read_record()
        return [Path(path) for path in record if files.sha256(files.read(path) or b"") == record[path]]

    def drop_record(self) -> None:
        """Delete the record of the files that setup has created, and its folder if that is empty then."""
        self.record.unlink(missing_ok=True)
        # Ignore the error if the folder still holds other files, or is already gone.
        with contextlib.suppress(OSError):
            self.home.rmdir()

    def _read_record(self) -> dict[str, str]:
        record = files.read_json(str(self.record))
        return record if isinstance(record, dict) else {}
