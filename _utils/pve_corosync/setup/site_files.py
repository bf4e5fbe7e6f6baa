"""The administrator's pillar and states: what may be created among them, and what was."""

from __future__ import annotations

import contextlib
import hashlib
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pve_corosync.adapters.installation import get_served_folder
from pve_corosync.node import files

PILLAR_ROOTS = "pillar_roots"
FILE_ROOTS = "file_roots"


class SiteFiles:
    """The folders of a master's ``pillar_roots`` and ``file_roots``."""

    def __init__(self, opts: Mapping[str, Any]):
        self.opts = opts
        self.top_name = opts["state_top"].removeprefix("salt://")
        self.home = get_served_folder(opts).parent
        #: has ``{path: digest}`` of the created files
        self.record = self.home / "created.json"

    def find(self, kind: str, *names: str) -> Path | None:
        """Return the first file of these names in any environment, beginning with ``base``."""
        roots = [root for saltenv in ("base", *self.opts[kind]) for root in self.opts[kind].get(saltenv, ())]
        paths = (Path(root, name) for root in roots for name in names)
        return next((path for path in paths if path.exists() or path.is_symlink()), None)

    def find_top(self, kind: str) -> Path | None:
        """Return a top file on this machine."""
        return self.find(kind, self.top_name)

    def find_pillar(self, name: str) -> Path | None:
        """Return the file of a pillar's SLS."""
        return self.find(PILLAR_ROOTS, f"{name}.sls", f"{name}/init.sls")

    def name_pillar(self, cluster: str) -> str:
        """Return the name of a cluster's SLS: ``corosync``, unless another cluster has that."""
        path = self.find_pillar("corosync")
        owner = re.search(
            r"(?m)^ +cluster_name: *['\"]?([\w.-]+)", files.read_text(str(path)) if path else ""
        )
        return "corosync-" + re.sub(r"\W", "-", cluster) if owner and owner[1] != cluster else "corosync"

    def find_free_root(self, kind: str) -> Path | None:
        """Return the folder for a new file; None if that could hide a file in Git."""
        if kind == FILE_ROOTS:
            has_remote = self.opts["fileserver_backend"] != ["roots"]
        else:
            has_remote = any("git" in source for source in self.opts["ext_pillar"] or ())
        roots = map(Path, () if has_remote else self.opts[kind].get("base", ()))
        return next((root for root in roots if self.home not in root.parents), None)

    def create(self, path: Path, text: str) -> None:
        """Write a new file, and record it for the removal."""
        record = self._read_record() | {str(path): _digest(text.encode())}
        files.replace(str(self.record), json.dumps(record).encode())
        path.parent.mkdir(parents=True, exist_ok=True)
        files.replace(str(path), text.encode())

    def list_unedited(self) -> list[Path]:
        """Return the created files that nobody has changed."""
        record = self._read_record()
        return [Path(path) for path, digest in record.items() if _digest(files.read(path) or b"") == digest]

    def drop_record(self) -> None:
        """Forget the created files."""
        self.record.unlink(missing_ok=True)
        with contextlib.suppress(OSError):  # it has other files, or is gone
            self.home.rmdir()

    def _read_record(self) -> dict[str, str]:
        record = files.read_json(str(self.record))
        return record if isinstance(record, dict) else {}


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
