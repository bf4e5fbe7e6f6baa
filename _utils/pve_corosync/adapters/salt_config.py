"""The master's configuration files, and the drop-in that adds this project to them.

A key in a drop-in replaces that key of the main file, and a key in a file named by ``include`` replaces both.
Values are merged only among the drop-ins, in the order of their names, and among the included files.
``include`` may name the drop-ins a second time (``master_config`` in salt/config/__init__.py).
"""

from __future__ import annotations

import contextlib
import copy
import fnmatch
import glob
import os
import stat
from collections.abc import Collection, Iterator, Mapping
from itertools import filterfalse
from pathlib import Path
from typing import Any

import salt.config
import salt.fileserver
import salt.utils.dictupdate
import salt.utils.yaml
from pve_corosync.adapters.installation import get_served_folder
from pve_corosync.api.errors import RunError
from pve_corosync.findings import Finding, found
from pve_corosync.node.files import read
from pve_corosync.texts import escape_jinja

#: the file that setup writes. Its name sorts last, so the administrator's ``file_roots`` keep precedence.
DROP_IN = "master.d/zz-pve-corosync.conf"
#: the drop-in of an installation by hand. If it has any reactors, setup adds none: the administrator has
#: deleted the missing ones on purpose.
MANUAL_DROP_IN = "master.d/pve-corosync.conf"
#: a drop-in that salt-formula writes. By default, the formula deletes all other files in that folder (its
#: salt/master.sls).
FORMULA_FILE = "f_defaults.conf"
#: Salt's key in ``file_roots`` and ``pillar_roots`` that matches every environment without a key of its own.
ANY_ENV = "__env__"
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
    """A YAML dumper that double-quotes strings with Jinja markers, because no other style has escapes."""

    def represent_scalar(self, tag: str, value: str, style: str | None = None) -> Any:
        return super().represent_scalar(tag, value, style if escape_jinja(value) == value else '"')


def is_hidden(opts: Mapping[str, Any], path: str) -> bool:
    """Return whether ``file_ignore_glob`` or ``file_ignore_regex`` keeps the master from serving a file."""
    return salt.fileserver.is_file_ignored(opts, path)


def format_yaml(data: Mapping[str, Any]) -> str:
    """Return data as block-style YAML with unsorted keys, escaped so that Jinja leaves it unchanged."""
    options = {"default_flow_style": False, "sort_keys": False, "allow_unicode": True}
    return escape_jinja(salt.utils.yaml.dump(data, Dumper=_SlsDumper, **options))


def parse_yaml(path: Path) -> Any:
    """Return the data of a file, read as plain YAML without Jinja; None if it cannot be read or parsed."""
    try:
        return salt.utils.yaml.safe_load(read(str(path)) or b"")
    except (OSError, RecursionError, salt.utils.yaml.YAMLError):
        return None


def load_options(folder: str) -> dict[str, Any]:
    """Return the effective configuration of the master whose files are in a folder."""
    main = Path(folder, "master")
    with _reading(Path(folder)):
        options = salt.config.master_config(str(main), exit_on_config_errors=True)
    return dict(options.items()) | {"conf_file": str(main)}


def check_drop_in(opts: Mapping[str, Any]) -> list[Finding]:
    """Return a warning if setup's drop-in is gone, or does not fit the administrator's files any more."""
    path = Path(opts.get("conf_file") or "/").parent / DROP_IN
    try:
        if not (path.is_file() or get_served_folder(opts).exists()):
            return []
        files = MasterFiles(opts)
    except (OSError, RunError):
        # A configuration file cannot be read or parsed. Salt reports that itself, so add no warning.
        return []
    with contextlib.suppress(OSError, RunError):
        if files.build_drop_in() == files.present:
            return []
    return [found("setup-outdated", "" if path.is_file() else "deleted", path=str(path))]


class MasterFiles:
    """The administrator's configuration of a master: all files but this project's drop-in."""

    def __init__(self, opts: Mapping[str, Any]):
        self.opts = opts
        self.main = Path(opts["conf_file"])
        self.path = self.main.parent / DROP_IN
        self.root = str(get_served_folder(opts) / "states")
        #: the settings that setup's drop-in has on the disk now; empty if the file does not exist
        self.present = _read_file(self.path)
        #: the settings of each of the administrator's files, in the order in which Salt reads them
        self.contents: dict[Path, dict[str, Any]] = {}
        self.settings = self._merge({})

    def build_drop_in(self, environments: Collection[str] = ()) -> dict[str, Any]:
        """Return the drop-in's settings: they add this project's entries, and keep the administrator's.

        :param environments: Further environments in which to serve the states, besides ``base`` and the
            environments in which the drop-in serves them already.
        :raises RunError: No drop-in can achieve that. The finding lists the entries to add by hand.
        """
        missing = {
            "file_roots": self._find_missing_roots(environments),
            "reactor": self._find_missing_reactors(),
        }
        missing = {key: entries for key, entries in missing.items() if entries}
        settings = {key: self._place_entries(key, entries) for key, entries in missing.items()}
        if obstacle := next(self._list_obstacles(settings), None):
            reason, key, path = obstacle
            lines = format_yaml(missing).splitlines() if missing else []
            raise RunError(found("setup-config", reason, reason=reason, key=key, path=str(path), lines=lines))
        return settings

    def list_own_roots(self, drop_in: Mapping[str, Any], environment: str) -> list[Path]:
        """Return an environment's ``file_roots`` folders, except the folder that this project adds.

        :param drop_in: The content to assume for this project's file in ``master.d``.
        """
        roots = self._merge(drop_in)["file_roots"]
        patterns = [root.replace(ANY_ENV, environment) for root in roots[_find_key(roots, environment)]]
        return [Path(root) for pattern in patterns for root in glob.glob(pattern) if root != self.root]

    def is_private(self) -> bool:
        """Return whether this project's file in ``master.d`` must not be world-readable.

        That file can repeat entries of ``file_roots`` and ``reactor``. So it must be private if a file that
        sets one of these keys is not world-readable.
        """
        sources = self._list_sources("file_roots") + self._list_sources("reactor")
        return any(not path.stat().st_mode & stat.S_IROTH for path in sources)

    def is_managed(self) -> bool:
        """Return whether salt-formula writes the drop-in's folder."""
        return self.path.with_name(FORMULA_FILE).is_file()

    def list_leftovers(self) -> list[str]:
        """Return the keys (``file_roots``, ``reactor``) in which the administrator refers to this project."""
        roots = self.settings["file_roots"]
        has_entries = {
            "file_roots": bool(self._list_serving(roots)),
            "reactor": any(self._has_reactor(tag, sls) for tag, sls in REACTORS.items()),
        }
        return [key for key, is_left in has_entries.items() if is_left]

    def _merge(self, drop_in: Mapping[str, Any]) -> dict[str, Any]:
        """Return the settings Salt would load if this project's file in ``master.d`` held ``drop_in``."""
        settings = salt.config.DEFAULT_MASTER_OPTS.copy() | self._read_own(self.main)
        for patterns in (settings["default_include"], settings.get("include")):
            settings |= self._include(patterns, self.main, drop_in)
        return settings

    def _include(self, patterns: Any, origin: Path, drop_in: Mapping[str, Any]) -> dict[str, Any]:
        """Merge included files as ``salt.config.include_config`` does, but with this content of the drop-in.

        Salt's own function would read the drop-in from the disk.
        """
        merged: dict[str, Any] = {}
        for pattern in [patterns] if isinstance(patterns, str) else patterns or ():
            for path in self._expand(origin.parent / os.path.expanduser(pattern)):
                is_drop_in = path.resolve() == self.path.resolve()
                settings = copy.deepcopy(dict(drop_in)) if is_drop_in else self._read_own(path)
                settings |= self._include(settings.get("include"), path, drop_in)
                salt.utils.dictupdate.update(merged, settings, True, True)
        return merged

    def _expand(self, pattern: Path) -> list[Path]:
        """Return the files that a pattern matches once the drop-in exists."""
        names = set(glob.glob(str(pattern)))
        if fnmatch.fnmatch(self.path.name, pattern.name):
            folders = [pattern.parent, *map(Path, glob.glob(str(pattern.parent)))]
            names |= {
                str(at / self.path.name) for at in folders if at.resolve() == self.path.parent.resolve()
            }
        return [Path(name) for name in sorted(names)]

    def _read_own(self, path: Path) -> dict[str, Any]:
        if path not in self.contents:
            self.contents[path] = _read_file(path)
        return copy.deepcopy(self.contents[path])

    def _list_sources(self, key: str) -> list[Path]:
        return [path for path, settings in self.contents.items() if key in settings]

    def _list_serving(self, roots: Any) -> list[str]:
        """Return the environments of a value of ``file_roots`` that have this project's folder."""
        rows = roots.items() if isinstance(roots, dict) else ()
        return [str(name) for name, folders in rows if _is_list_of_folders(folders) and self.root in folders]

    def _find_missing_roots(self, environments: Collection[str]) -> dict[Any, list[str]]:
        roots = self.settings["file_roots"] if isinstance(self.settings["file_roots"], dict) else {}
        names = sorted({*environments, *self._list_serving(self.present.get("file_roots"))} - {"base"})
        keys = ["base", *(_find_key(roots, name) for name in names)]
        return {key: [self.root] for key in keys if str(key) not in self._list_serving(roots)}

    def _find_missing_reactors(self) -> list[dict[str, list[str]]]:
        if _read_file(self.main.parent / MANUAL_DROP_IN).get("reactor"):
            return []
        return [{tag: [sls]} for tag, sls in REACTORS.items() if not self._has_reactor(tag, sls)]

    def _has_reactor(self, tag: str, sls: str) -> bool:
        """Return whether the administrator's reactors already run ``sls`` for events with this tag.

        The matching follows ``list_reactors`` in salt/utils/reactor.py.
        """
        entries = self.settings["reactor"]
        if isinstance(entries, str):
            with _reading(Path(entries)):
                entries = salt.utils.yaml.safe_load(Path(entries).read_bytes())
        return any(
            fnmatch.fnmatch(tag, str(pattern)) and str(url).partition("?")[0] == sls
            for entry in entries or ()
            if isinstance(entry, dict) and len(entry) == 1
            for pattern, urls in entry.items()
            for url in (urls if isinstance(urls, list) else [urls])
        )

    def _place_entries(self, key: str, entries: Any) -> Any:
        """Return the value that the drop-in needs for a key, so that Salt adds these entries and loses none.

        If Salt merges the value with the administrator's, it has only the new entries. Otherwise it repeats
        the administrator's entries too. The result is None if neither form works.
        """
        own = self.settings[key] or type(entries)()
        if not isinstance(own, type(entries)):
            return None
        if key == "reactor":
            joined = repeated = [*own, *entries]
        elif all(_is_list_of_folders(own.get(name, [])) for name in entries):
            joined = own | {name: [*own.get(name, ()), self.root] for name in entries}
            repeated = own | {name: [*filterfalse(_is_package_root, joined[name])] for name in entries}
        else:
            return None
        choices = ((entries, joined), (repeated, repeated))
        return next((value for value, wanted in choices if self._merge({key: value})[key] == wanted), None)

    def _list_obstacles(self, settings: Mapping[str, Any]) -> Iterator[tuple[str, str, Path]]:
        """Yield ``(reason, key, file)`` for each setting of the master that is in the way of the setup.

        Such a setting prevents a safe merge of this project's file in ``master.d`` with the master's other
        configuration files.
        """
        roots = self.settings["file_roots"]
        if "roots" not in self.opts["fileserver_backend"]:
            yield "backend", "fileserver_backend", self.main
        if not isinstance(roots, dict) or not _is_list_of_folders(roots.get("base")):
            yield "base", "file_roots", self.main
        for key in (key for key, value in settings.items() if value is None):
            source = [self.main, *self._list_sources(key)][-1]
            if not isinstance(self.settings[key] or [], (list, dict)):
                yield "reactor", key, self.main
            elif "marker" not in self._merge({"marker": True}):
                yield "unread", "default_include", self.path
            elif source.parent == self.path.parent and source > self.path:
                yield "later", key, source
            else:
                yield ("include" if source != self.main else "base"), key, self.main


def _find_key(roots: Mapping[Any, Any], environment: str) -> Any:
    """Return the key of ``file_roots`` that serves an environment; without one, the environment's name."""
    keys = {str(key): key for key in roots}
    return keys.get(environment, keys.get(ANY_ENV, environment))


def _is_list_of_folders(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(root, str) for root in value)


def _is_package_root(root: str) -> bool:
    """Return whether a root is the installed package's ``sls`` folder, as in an installation by hand."""
    return Path(root).match("saltext/pve_corosync/sls")


def _read_file(path: Path) -> dict[str, Any]:
    """Return the settings of one configuration file; ``{}`` if it does not exist."""
    if not path.exists():
        return {}
    path.open().close()  # raise if the file is unreadable; Salt would treat it as empty
    with _reading(path.parent):
        settings = salt.config.load_config(str(path), "", str(path))
    return {key: value for key, value in settings.items() if key != "conf_file"}


@contextlib.contextmanager
def _reading(path: Path) -> Iterator[None]:
    """Raise ``RunError`` if Salt cannot parse a file in this block. Salt would log the error, and exit."""
    try:
        yield
    except UnicodeError as exc:
        raise RunError(found("setup-config", "encoding", reason="encoding", path=str(path))) from exc
    except (SystemExit, salt.utils.yaml.YAMLError) as exc:
        raise RunError(found("setup-config", reason="syntax", path=str(path))) from exc
