"""The master's configuration files, and the drop-in that adds this project to them.

A key in a drop-in replaces that key of the main file, and a file of ``include`` replaces both. Only drop-ins
merge with each other, in the order of their names (``master_config`` in salt/config/__init__.py).
"""

from __future__ import annotations

import contextlib
import copy
import glob
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import salt.config
import salt.utils.yaml
import yaml
from pve_corosync.adapters.installation import get_served_folder
from pve_corosync.api.errors import RunError
from pve_corosync.findings import Finding, found
from pve_corosync.texts import escape_jinja

#: it sorts last, so the administrator's roots stay in front.
DROP_IN = "master.d/zz-pve-corosync.conf"
#: of an installation by hand. If it has reactors, a missing one was deleted on purpose.
MANUAL_DROP_IN = "master.d/pve-corosync.conf"
REACTORS = {
    "salt/beacon/*/corosync/*": "salt://reactor/watch.sls",
    "corosync/*/rebuild/*": "salt://reactor/rebuild.sls",
    "corosync/*/watch/*": "salt://reactor/webhook.sls",
    "corosync/*/run/*/run": "salt://reactor/webhook.sls",
}
HEADER = """\
# Written by corosync_master.setup, which overwrites any edit.
# A key in this file replaces that key of the main file, so it may repeat your entries.
# After you edit one of these keys there, run setup again.
"""


class _SlsDumper(salt.utils.yaml.SafeOrderedDumper):
    """A dumper that puts texts with Jinja between double quotes, the only style that has escapes."""

    def represent_scalar(self, tag: str, value: str, style: str | None = None) -> Any:
        return super().represent_scalar(tag, value, style if escape_jinja(value) == value else '"')


def format_yaml(data: Mapping[str, Any]) -> str:
    """Return data as YAML in block style, in its own order. In an SLS file, Jinja leaves it as it is."""
    options = {"default_flow_style": False, "sort_keys": False, "allow_unicode": True}
    return escape_jinja(yaml.dump(data, Dumper=_SlsDumper, **options))


def load_options(folder: str) -> dict[str, Any]:
    """Return the effective configuration of the master whose files are in a folder."""
    main = Path(folder, "master")
    with _reading(Path(folder)):
        options = salt.config.master_config(str(main), exit_on_config_errors=True)
    return dict(options.items()) | {"conf_file": str(main)}


def check_drop_in(opts: Mapping[str, Any]) -> list[Finding]:
    """Return a warning if the drop-in no longer fits the administrator's files."""
    path = Path(opts.get("conf_file") or "/").parent / DROP_IN
    try:
        if not path.is_file():
            return []
        present = _read_drop_ins([path])
        files = MasterFiles(opts)
    except (OSError, RunError):  # Salt reports what it cannot read
        return []
    with contextlib.suppress(OSError, RunError):
        if files.build_drop_in() == present:
            return []
    return [found("setup-outdated", path=str(path))]


class MasterFiles:
    """The administrator's configuration of a master: all files but this project's drop-in."""

    def __init__(self, opts: Mapping[str, Any]):
        self.opts = opts
        self.main = Path(opts["conf_file"])
        self.path = self.main.parent / DROP_IN
        self.root = str(get_served_folder(opts) / "states")
        with _reading(self.main):
            own = salt.config.load_config(str(self.main), "", str(self.main))
            self.included = salt.config.include_config(own.get("include"), str(self.main), False, True)
        defaults = salt.config.DEFAULT_MASTER_OPTS.copy()
        self.pattern = str(self.main.parent / (defaults | own)["default_include"])
        others = sorted({*map(Path, glob.glob(self.pattern))} - {self.path})
        self.later = [path for path in others if path > self.path]
        self.dropped_in = _read_drop_ins(others)
        self.settings = defaults | own | self.dropped_in | self.included

    def build_drop_in(self) -> dict[str, Any]:
        """Return the settings that add this project's entries to the administrator's, and hide none.

        :raises RunError: there are no such settings; the finding has those to add by hand.
        """
        missing = self._find_missing()
        if obstacle := next(self._list_obstacles(missing), None):
            reason, key, path = obstacle
            lines = format_yaml(missing).splitlines() if missing else []
            raise RunError(found("setup-config", reason, reason=reason, key=key, path=str(path), lines=lines))
        if "file_roots" in missing and "file_roots" not in self.dropped_in:
            roots = copy.deepcopy(self.settings["file_roots"])
            roots["base"] = [*(root for root in roots["base"] if not _is_package_root(root)), self.root]
            missing["file_roots"] = roots
        if "reactor" in missing and "reactor" not in self.dropped_in:
            missing["reactor"][:0] = self.settings["reactor"] or []
        return missing

    def list_own_roots(self) -> list[Path]:
        """Return the administrator's folders in ``base``, as they are served beside the drop-in."""
        repeated = {} if "file_roots" in self.dropped_in else self.build_drop_in()
        patterns = (self.settings | repeated)["file_roots"]["base"]
        return [Path(root) for pattern in patterns for root in glob.glob(pattern) if root != self.root]

    def _get_base_roots(self) -> list[str] | None:
        roots = self.settings["file_roots"]
        base = roots.get("base") if isinstance(roots, dict) else None
        return base if isinstance(base, list) and all(isinstance(root, str) for root in base) else None

    def _find_missing(self) -> dict[str, Any]:
        missing: dict[str, Any] = {}
        if self.root not in (self._get_base_roots() or ()):
            missing["file_roots"] = {"base": [self.root]}
        if reactors := self._find_missing_reactors():
            missing["reactor"] = reactors
        return missing

    def _find_missing_reactors(self) -> list[dict[str, list[str]]]:
        if _read_drop_ins([self.main.parent / MANUAL_DROP_IN]).get("reactor"):
            return []
        entries = self.settings["reactor"]
        if isinstance(entries, str):
            with _reading(Path(entries)):
                entries = salt.utils.yaml.safe_load(Path(entries).read_bytes())
        entries = [entry for entry in entries or () if isinstance(entry, dict)]
        return [
            {tag: [sls]}
            for tag, sls in REACTORS.items()
            if not any(sls in (entry.get(tag) or ()) for entry in entries)
        ]

    def _list_obstacles(self, missing: Mapping[str, Any]) -> Iterator[tuple[str, str, Path]]:
        """Yield the reason, the key and the file of all that prevents a safe merge."""
        if "roots" not in self.opts["fileserver_backend"]:
            yield "backend", "fileserver_backend", self.main
        if self._get_base_roots() is None:
            yield "base", "file_roots", self.main
        if "reactor" in missing and not isinstance(self.settings["reactor"] or [], list):
            yield "reactor", "reactor", self.main
        if missing and not self.path.match(self.pattern):
            yield "unread", "default_include", self.path
        for key in missing:
            if key in self.included:
                yield "include", key, self.main
            yield from (("later", key, path) for path in self.later if key in _read_drop_ins([path]))


def _is_package_root(root: str) -> bool:
    """Return whether a root is the package's own folder, which an installation by hand serves."""
    return Path(root).match("saltext/pve_corosync/sls")


def _read_drop_ins(paths: list[Path]) -> dict[str, Any]:
    if not paths:
        return {}
    with _reading(paths[0].parent):
        return salt.config.include_config([glob.escape(str(path)) for path in paths], "", False, True)


@contextlib.contextmanager
def _reading(path: Path) -> Iterator[None]:
    """Turn a file that Salt cannot read into a finding. Salt logs a syntax error, and exits."""
    try:
        yield
    except UnicodeError as exc:
        raise RunError(found("setup-config", "encoding", reason="encoding", path=str(path))) from exc
    except (SystemExit, salt.utils.yaml.YAMLError) as exc:
        raise RunError(found("setup-config", reason="syntax", path=str(path))) from exc
