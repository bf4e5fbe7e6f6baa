"""What the next boot does to this node's addresses, according to ifupdown2.

``ifquery`` is a Python program and needs up to seconds, so its answer is cached in ``/run`` until a file that
it read changes.
"""

from __future__ import annotations

import contextlib
import dataclasses
import glob
import os
import stat
import time
from typing import Any

from pve_corosync.cluster import boot_addresses
from pve_corosync.cluster.boot_addresses import Config, NetDevice
from pve_corosync.node import files, subprocesses
from pve_corosync.tools import corosync, interfaces

INTERFACES = "/etc/network/interfaces"
#: ``pvenetcommit.service`` replaces ``/etc/network/interfaces`` with this file at the next boot.
PENDING = "/etc/network/interfaces.new"
CACHE_FILE = f"{files.RUN_DIR}/ifquery.json"
#: ifupdown2's settings, and the possible paths of its state file, which lists the interfaces it brought up.
IFUPDOWN2_FILES = (
    "/etc/network/ifupdown2/ifupdown2.conf",
    "/run/network/ifstatenew",
    "/var/tmp/network/ifstatenew",
)
LINK_FILES = ("/etc/systemd/network/*.link", "/usr/local/lib/systemd/network/*.link")


class Unreadable(files.Failed):
    """The network configuration cannot be read; the exception's message says why."""


def report_addresses(ip_text: str, may_query: bool, timeout: float) -> dict[str, Any]:
    """Return the part of the fact ``next_boot`` that is about the network.

    :param ip_text: the output of ``ip -d -j addr``.
    :param may_query: whether there is time for ``ifquery`` if no answer is cached.
    :returns: ``{"file", "addresses": {address: fate}, "unread"}``. ``file`` is the interfaces
        file that the next boot uses. A fate says whether the address survives a reboot, and if not, why.
        If nothing is known, ``addresses`` is None, and ``unread`` says why.
    """
    name = PENDING if os.path.isfile(files.path(PENDING)) else INTERFACES
    links = boot_addresses.read_links(corosync.ip_rows(ip_text))
    try:
        config = _load_config(files.path(name), links, may_query, timeout)
    except Unreadable as error:
        return {"file": name, "addresses": None, "unread": str(error)}
    cards = boot_addresses.predict_cards(links, _read_link_files())
    fates = boot_addresses.predict_fates(config, links, cards)
    return {"file": name, "addresses": fates, "unread": ""}


def list_configured(timeout: float) -> list[str]:
    """Return the static addresses in ``/etc/network/interfaces``, also those of missing cards."""
    listing = subprocesses.output(["ip", "-d", "-j", "addr"], timeout)
    links = boot_addresses.read_links(corosync.ip_rows(listing))
    config = _load_config(files.path(INTERFACES), links, True, timeout)
    if config.refusal:
        raise files.Failed(config.refusal)
    return sorted({address for row in config.interfaces.values() for address in row.addresses})


def scan_configured() -> list[str]:
    """Return the addresses on the ``address`` lines of ``/etc/network/interfaces`` and its sources.

    An outage leaves no time for ``ifquery``. The scan misses templates and unreadable files, so it only
    serves advice; a decision needs :func:`list_configured`.
    """
    addresses: set[str] = set()
    paths = [files.path(INTERFACES)]
    for path in paths:
        # Skip an unreadable file. glob raises ValueError if a ``source`` pattern has a null byte.
        with contextlib.suppress(Unreadable, ValueError):
            text = os.fsdecode(_read_regular_file(path))
            addresses.update(interfaces.scan_addresses(text))
            sources = map(os.path.realpath, _expand_sources(path, interfaces.scan_sources(text)))
            paths += set(sources).difference(paths)
    return sorted(addresses)


def _load_config(path: str, links: list[NetDevice], may_query: bool, timeout: float) -> Config:
    """Return the network configuration from the cache if that is current, or else from ``ifquery``."""
    if not os.path.isfile(path):
        raise Unreadable(f"{path} is missing, or not a regular file")
    # Ignore a cache file that is missing, damaged or from another release. ``ifquery`` then runs again.
    with contextlib.suppress(OSError, KeyError, TypeError, AttributeError):
        cached = files.read_json(files.path(CACHE_FILE))
        if cached["fingerprint"] == _take_fingerprint(path, cached["sources"], links):
            return _restore_config(cached["config"])
    _read_regular_file(path)
    if not may_query:
        raise Unreadable("ifquery is not run in a hurry or without quorum")
    return _query_and_cache(path, links, timeout)


def _query_and_cache(path: str, links: list[NetDevice], timeout: float) -> Config:
    started = time.time()
    commands, inputs = interfaces.build_commands(path)
    results = subprocesses.run_all(commands, timeout, inputs)
    sources = interfaces.parse_sources(_decode_output(results["auto"].err))
    record = {"sources": sources}
    # Cache the ``source`` patterns before reading the sourced files, which may fail. The next call reads
    # these files for its fingerprint, and so fails on an unreadable one without running ifquery.
    _write_cache(record | {"fingerprint": ""})
    contents = [_read_regular_file(source) for source in _expand_sources(path, sources)]
    hotplug = []
    if any(b"allow-hotplug" in content for content in contents):
        hotplug = subprocesses.run(interfaces.build_hotplug_command(path), timeout).out.split()
    config = _build_config(results, hotplug)
    fingerprint = _take_fingerprint(path, sources, links)
    if all(files.changed(source) <= started for source in _list_inputs(path, sources)):
        _write_cache(record | {"fingerprint": fingerprint, "config": dataclasses.asdict(config)})
    return config


def _build_config(results: dict[str, subprocesses.Result], hotplug: list[str]) -> Config:
    refusal = interfaces.parse_refusal(results["auto"].err)
    applied = interfaces.parse_applied(results["applied"].out)
    if refusal or (refusal is not None and not hotplug):
        return Config(applied=applied, refusal=refusal)
    for query, result in results.items():
        if result.rc != 0 and not (query == "auto" and refusal is not None):
            raise Unreadable(f"ifquery: {result.complaint.rpartition('; ')[2]}")
    try:
        stanzas = interfaces.parse_stanzas(results["stanzas"].out)
    except ValueError as error:
        raise Unreadable(f"ifquery: {error}") from None
    graph = interfaces.parse_graph(results["graph"].out)
    return Config(stanzas, graph, results["auto"].out.split(), hotplug, applied)


def _restore_config(cached: dict[str, Any]) -> Config:
    restored: dict[str, Any] = {
        part: {name: interfaces.Interface(**row) for name, row in cached[part].items()}
        for part in ("interfaces", "applied")
    }
    return Config(**cached | restored)


def _write_cache(record: dict[str, Any]) -> None:
    # Ignore a failed write of the cache: the next call then runs ifquery again.
    with contextlib.suppress(OSError):
        files.write_json(files.path(CACHE_FILE), record)


def _take_fingerprint(path: str, sources: list[str], links: list[NetDevice]) -> str:
    """Return a digest of all inputs of ``ifquery``, which shows whether its cached answer is current.

    The names of the network cards are included, because ``bridge-ports regex`` matches against them.
    """
    contents = [(name, files.sha256(_read_regular_file(name))) for name in _expand_sources(path, sources)]
    changes = [files.changed(files.path(name)) for name in IFUPDOWN2_FILES]
    cards = sorted(link.name for link in links if not link.kind)
    # Include the field names of ``Interface``, so that the cache of a release with other fields is not used.
    form = [field.name for field in dataclasses.fields(interfaces.Interface)]
    return files.sha256(repr([path, contents, changes, cards, form]).encode())


def _list_inputs(path: str, sources: list[str]) -> list[str]:
    return [*_expand_sources(path, sources), *map(files.path, IFUPDOWN2_FILES)]


def _expand_sources(path: str, sources: list[str]) -> list[str]:
    """Return the files that ifupdown2 would read now: the file ``path``, and the matches of ``sources``.

    A relative pattern is tried from ``/`` and from the file's folder, because ifupdown2's releases differ.
    """
    patterns = {os.path.join(base, source) for source in sources for base in ("/", os.path.dirname(path))}
    return sorted({path, *(name for pattern in patterns for name in glob.glob(pattern))})


def _read_regular_file(path: str) -> bytes:
    """Return the content of a file. A folder or a dangling link counts as empty, as it does for ifupdown2."""
    try:
        mode = os.stat(path).st_mode
        if stat.S_ISDIR(mode):
            return b""
        if not stat.S_ISREG(mode):
            raise Unreadable(f"{path} is not a regular file")
        return files.read(path) or b""
    except FileNotFoundError:
        return b""
    except OSError as error:
        raise Unreadable(files.why(error)) from None


def _read_link_files() -> list[str]:
    """Return the texts of the systemd.link(5) files, in the order in which udev tries them."""
    paths = [path for pattern in LINK_FILES for path in glob.glob(files.path(pattern))]
    texts = []
    for path in sorted(paths, key=os.path.basename):
        # Skip what is not a readable regular file, such as a symlink to /dev/null, which masks a .link file.
        with contextlib.suppress(Unreadable):
            texts.append(_read_regular_file(path).decode("latin-1"))
    return texts


def _decode_output(output: str) -> str:
    """Decode a child process's output, which was read as Latin-1, again in the encoding of file names."""
    return os.fsdecode(output.encode("latin-1"))
