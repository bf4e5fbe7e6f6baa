"""The pillar of a node: for a call there; and compiled on the master, as for the minion itself, at the
same cost whatever the length of the top file.

For every line of ``top.sls`` Salt makes new loaders (3006) or goes through all options again (3008): 2.6 s
and 0.6 s of CPU for 400 lines. A line that is a plain glob, as most are, is matched here instead, as
``salt.matchers.compound_match`` ends up doing; every other line is left to Salt.
"""

from __future__ import annotations

import contextlib
import fnmatch
import logging
import re
from collections.abc import Iterable, Iterator
from typing import Any

import salt.cache
import salt.fileserver
import salt.pillar
import salt.utils.minions
import salt.version
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.node import last_pillar as last
from pve_corosync.pillar import last_good
from pve_corosync.pillar.digest import compute_digest
from salt.exceptions import SaltCacheError, SaltException

log = logging.getLogger(__name__)

#: whether the master's cache has a bank for each kind of data, in place of one for each minion.
IS_BANKED = salt.version.__saltstack_version__.major >= 3008
#: what tells whether a line of the top file is for a minion.
MATCHER = "confirm_top.confirm_top"
#: one word that is no operator and has no engine (``G@…``): what compound_match gives to glob_match.
PLAIN = re.compile(r"(?!(?:and|or|not)\Z)[A-Za-z0-9_.:*?\[\]!-]+")

#: who logs a traceback of a file that cannot be rendered.
TELL = ("salt.pillar", "salt.utils.templates")
#: ``{provider and remotes: whether GitFS works with them}``
_GIT_WORKS: dict[str, bool] = {}
#: what a file that was not rendered makes of the key ``corosync``.
FOLLOWS = ("pillar-none", "pillar-missing")


def compiled(
    opts: dict,
    minion: str,
    grains: dict | None = None,
    saltenv: str | None = None,
    pillarenv: str | None = None,
) -> dict:
    """Return the pillar of a minion, with ``_errors`` in it if parts of it could not be compiled: which file,
    what, and in which line.

    :param grains, saltenv, pillarenv: the minion's; see ``adapters.pillar_inputs``.
    """
    grains = (grains or {"fqdn": minion}) | {"id": minion}
    pillar = salt.pillar.Pillar(_telling(opts), grains, minion, saltenv, pillarenv=pillarenv)
    slow = pillar.matchers[MATCHER]

    def matches(match: Any, data: list, nodegroups: Any = None) -> bool:
        explicit = any(isinstance(item, dict) and "match" in item for item in data)
        if isinstance(match, str) and not explicit and PLAIN.fullmatch(match):
            return fnmatch.fnmatch(minion, match)
        return slow(match, data, nodegroups)

    pillar.matchers = {MATCHER: matches}
    return _compile(pillar)


def addresses_of(opts: dict, minion: str) -> set[str]:
    """Return the addresses of a minion's machine, as far as the master has its grains."""
    grains = read_grains(opts, minion) or {}
    return {*(grains.get("ipv4") or ()), *(grains.get("ipv6") or ())}


def read_grains(opts: dict, minion: str) -> dict | None:
    """Return a minion's grains from the master's cache.

    It has none after an upgrade of the master to Salt 3008, which reads other banks of the cache
    (salt/utils/minions.py get_minion_data), and never with ``minion_data_cache: False``.
    """
    return salt.utils.minions.get_minion_data(minion, opts)[1]


def read_request_time(opts: dict, minion: str) -> float | None:
    """Return when a minion whose grains are cached has last requested its pillar; None if that is not known.

    The master stores the grains at each request (``_pillar`` in salt/master.py). The time has whole seconds.
    """
    bank, key = ("grains", minion) if IS_BANKED else (f"minions/{minion}", "data")
    try:
        return salt.cache.factory(opts).updated(bank, key)
    except (KeyError, SaltCacheError):  # not every cache driver keeps times
        return None


def read_sent_digest(opts: dict, minion: str, since: float) -> str | None:
    """Return the digest of the pillar that a minion has last requested, if it is known to be after a time.

    With ``minion_data_cache``, Salt keeps each pillar that it sends, for a refresh or for a highstate
    (``_pillar`` in salt/master.py; in 3008 ``PillarCache``, as MINION or MINION:PILLARENV).
    Salt 3008.4 uses the cache of ``pillar.cache_driver``, and 3008.7 always the default cache
    (``update_minion_snapshot`` in salt/pillar/__init__.py). So the newest entry of both caches counts.
    """
    bank, name = ("pillar", minion) if IS_BANKED else (f"minions/{minion}", "data")
    try:
        entries = []
        for driver in dict.fromkeys([opts.get("pillar.cache_driver"), None]):
            cache = salt.cache.factory(opts, driver=driver)
            keys = [key for key in cache.list(bank) if key == name or key.startswith(f"{name}:")]
            entries += [(cache.updated(bank, key) or 0, key, cache) for key in keys]
        if not entries:
            return None
        sent_at, newest, cache = max(entries, key=lambda entry: entry[:2])
        if sent_at <= since:
            return None
        entry = cache.fetch(bank, newest)
        pillar = entry if IS_BANKED else entry["pillar"]
        return compute_digest(pillar["corosync"])
    except (KeyError, TypeError, SaltException):  # the entry is damaged, or its driver keeps no times
        return None


def read_mines(opts: dict, minions: Iterable[str]) -> dict[str, dict]:
    """Return ``{minion: its mine}`` from the master's cache, without those that cannot be read."""
    cache = salt.cache.factory(opts)
    mines = {}
    for minion in minions:
        bank, key = ("mine", minion) if IS_BANKED else (f"minions/{minion}", "mine")
        with contextlib.suppress(SaltException):
            mines[minion] = cache.fetch(bank, key)
    return {minion: mine for minion, mine in mines.items() if isinstance(mine, dict)}


def of_node(opts: dict, grains: dict, own: dict, compiled: Any) -> tuple[Any, list[Finding]]:
    """Return the pillar ``corosync`` for a call on a node, and findings if it is the last good one.

    That is so if the current one does not compile or is invalid, or if there is neither a master nor a pillar
    on this node.

    :param opts, grains: of the minion, ``__opts__`` and ``__grains__``. :param own: ``__pillar__``.
    :param compiled: its key ``corosync``, as plain types.
    """
    kept = last.load()
    if not kept:
        return compiled, []
    if own.get("_errors") and last_good.should_replace(kept["pillar"], compiled):
        used = last_good.describe_fallback(kept["since"])
        failed = broken(opts, grains, own, [])
        stand_in = last_good.build_stand_in(compiled, kept["pillar"], is_complete=False)
        return stand_in, [row | {"severity": "warning", "text": row["text"] + used} for row in failed]
    if compiled is None and not own.get("_errors") and opts["file_client"] == "local":
        return kept["pillar"], [last_good.make_fallback_finding(kept["since"])]
    invalid = last_good.check_invalid(compiled, kept["pillar"], kept["since"])
    return last_good.build_stand_in(compiled, kept["pillar"]) if invalid else compiled, invalid


def broken(opts: dict, grains: dict, own: dict, findings: list[Finding]) -> list[Finding]:
    """Return findings on a node's pillar, before them one on each file of it that could not be compiled.

    :param opts, grains: of the minion, ``__opts__`` and ``__grains__``. :param own: ``__pillar__``.
    :param findings: what is wrong with the key ``corosync``; it is likely to be in such a file.
    """
    texts = [render_error(str(text)) for text in own.get("_errors") or ()]
    case = "of-node"
    words = {"minion": opts["id"]}
    if texts and opts["file_client"] == "local":
        # Salt has left the lines to the log of a master, and there is none
        pillar = salt.pillar.get_pillar(_telling(opts), grains, opts["id"], opts.get("saltenv"))
        texts = _compile(pillar).get("_errors") or texts
        case = "local"
        roots = opts["pillar_roots"]
        words = {"folder": next(iter(roots.get(opts.get("pillarenv") or "base") or ()), "pillar_roots")}
    failed = [found("pillar-render", case, words=words | {"error": text}) for text in dict.fromkeys(texts)]
    return failed + [item for item in findings if not failed or item["code"] not in FOLLOWS]


def _telling(opts: dict) -> dict:
    """Return options with which Salt says in which line a file is wrong, and starts from an empty pillar."""
    copy = without_git(opts) | {"pillar_safe_render_error": False}
    copy.pop("pillar", None)  # a node's own, or that of an orchestration
    return copy


def without_git(opts: dict) -> dict:
    """Return a copy of options with which Salt loads the file server for git only where it is configured, and
    works.

    It looks for what none of them has, and loads them all for that: GitPython takes 70 ms of CPU, before the
    nodes are asked. Salt 3008's own options are empty to the operator ``|``.
    """
    copy = {key: value for key, value in opts.items()}
    name = "disable_fileservers"
    if not any("git" in backend for backend in copy.get("fileserver_backend") or ()) or not _git_works(opts):
        copy[name] = [*(copy.get(name) or ()), "gitfs"]
    return copy


def _git_works(opts: dict) -> bool:
    """Tell whether the master's GitFS can be used; the log has one line on why not.

    With a wrong address or provider Salt compiles no pillar, and logs a traceback for each file that it looks
    for. This is found out once for each process, as Salt keeps what it has made of the remotes.
    """
    remotes = repr([opts.get("gitfs_provider"), opts.get("gitfs_remotes")])
    if remotes not in _GIT_WORKS:
        with _hide_errors("salt.utils.gitfs") as lines:
            try:
                salt.fileserver.Fileserver(opts).init("gitfs")
                _GIT_WORKS[remotes] = True
            except Exception as exc:
                _GIT_WORKS[remotes] = False
                log.warning("going on without GitFS: %s", next(iter(lines), exc))
    return _GIT_WORKS[remotes]


def _compile(pillar: Any) -> dict:
    """Have one of Salt's pillar objects compile, and return the pillar; its errors are a line each."""
    with _hide_errors(*TELL) as lines:
        data = pillar.compile_pillar()
    errors = [render_error(text, lines.get(text)) for text in data.get("_errors") or ()]
    return data | {"_errors": errors} if errors else data


@contextlib.contextmanager
def _hide_errors(*loggers: str) -> Iterator[dict[str, int | None]]:
    """Keep Salt's tracebacks from the terminal, and yield what only they tell: ``{message: line}``."""
    lines: dict[str, int | None] = {}

    def is_shown(record: logging.LogRecord) -> bool:
        if record.exc_info:
            lines[record.getMessage()] = getattr(record.exc_info[1], "line_num", None)
        return record.levelno < logging.ERROR

    for name in loggers:
        logging.getLogger(name).addFilter(is_shown)
    try:
        yield lines
    finally:
        for name in loggers:
            logging.getLogger(name).removeFilter(is_shown)


#: a place as PyYAML names it, under the sentence on it; and as Jinja and JSON do, in that sentence.
_MARK = re.compile(r'([^\n]+)\n +in "[^"\n]*", (line \d+, column \d+)')
_LINE = re.compile(r"[;:] (line \d+)(?: column \d+ \(char \d+\))?$")
#: the fixed words with which YAML, Jinja and JSON begin a message. What they quote from the file follows.
_KIND = re.compile(
    r"(?:could not|did not|found|expect(?:ed|ing)|(?:block )?(?:mapping|sequence)|jinja)(?: [a-z-]+\b)*", re.I
)
#: how a file fails that is not UTF-8. UTF-16 begins with a byte order mark, or else has zero bytes.
_ENCODINGS = {
    "encoding/utf-16": re.compile(r"can't decode byte 0xf[ef] in position 0:|unacceptable character #x0000"),
    "encoding/latin-1": re.compile(r"'utf-8' codec can't decode"),
}
#: Salt's errors that end in the text of an arbitrary exception.
_WRAPPED = re.compile(r"(Failed to (?:load ext_pillar|decrypt pillar key) \S+): .*", re.S)


def render_error(text: str, line: int | None = None) -> str:
    """Return the file, the kind of the error and the line, and nothing from the file: it may be a secret.

    :param text: an entry of ``_errors`` of a pillar, compiled with ``pillar_safe_render_error: False``
        (salt/pillar render_pstate).
    :param line: where it is, if the text does not say so: Salt drops it if libyaml reads the file.
    """
    if wrapped := _WRAPPED.fullmatch(text):
        return wrapped[1]
    file, _, error = text.partition(", render error:\n")
    for key, pattern in _ENCODINGS.items():
        if pattern.search(error):
            return f"{file}: {format_message(key)}"
    if marks := _MARK.findall(error):  # the last one is the place itself; others say what was being read
        sentence, place = marks[-1]
    else:
        sentence = error.partition("\n")[0].strip()
        named = _LINE.search(sentence)
        place = named[1] if named else f"line {line}" if line else ""
    known = _KIND.match(sentence)
    kind = known[0] if known else ""
    if kind == "Jinja variable":
        kind += " is undefined"
    details = ", ".join(filter(None, (kind, place)))
    return f"{file}: {details}" if details else file
