"""Gathering this node's facts in one call."""

from __future__ import annotations

import contextlib
import grp
import json
import os
import pwd
import time
from collections.abc import Callable
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import conf
from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster import ha_undo
from pve_corosync.cluster.facts import CLUSTER_FW, VMLIST
from pve_corosync.cluster.ha import MANAGER_GRACE
from pve_corosync.cluster.networks import external_servers, flapping
from pve_corosync.cluster.node import Node
from pve_corosync.node import (
    beacon_note,
    boot,
    boot_network,
    ceph,
    cloud_init,
    daemon,
    database,
    etc_pve_client,
    files,
    firewall_facts,
    free_space,
    hung_requests,
    mail,
    moved_disks,
    partial_volumes,
    processes,
    replica_guard,
    runs,
    sampler,
    sent_files,
    step_back,
    storages,
    stored_records,
    subprocesses,
    systemd_timer,
    transfers,
    watch_timer,
)
from pve_corosync.tools import (
    bonds,
    corosync,
    firewall_access,
    ha_log,
    link_log,
    pause_record,
    pve,
    qdevice,
    system,
)

#: exists as long as a client holds the HA watchdog open (pve-ha-manager, watchdog-mux.c).
WATCHDOG = "/run/watchdog-mux.active"
#: so many nodes of a partition, those with the lowest IDs, report the digests of its files: up to a megabyte.
#: The second stands in if the first does not answer.
INDEX_REPORTERS = 2


def gather_facts(
    minion: str | None, timeout: float = daemon.TIMEOUT, quick: bool = False, periodic: bool = False
) -> dict[str, Any]:
    """Return the facts that rules and plans need. See ``corosync.facts`` for the keys.

    :param minion: This node's minion id.
    :param timeout: The seconds for the main queries together: Corosync, ``/etc/pve`` and the addresses. The
        programs that run afterwards can take additional time.
    :param quick: Do not wait for ifupdown2's ``ifquery``, and skip ``ceph.drop_removed_flags``, which asks
        Ceph and updates this node's record of the OSDs on which a run has set ``noout``. A node without
        quorum always omits both.
    :param periodic: Whether the caller repeats this call regularly. If so, ``/etc/pve`` is not read while
        many earlier reader processes still hang on it.
    """
    queries = ["version", "unit", "cmap", "stats", "quorum", "pve", "addresses"]
    if periodic and hung_requests.is_at_limit(only_readers=True):
        queries.remove("pve")
    results = daemon.query(*queries, timeout=timeout)
    results.setdefault("pve", subprocesses.Result(rc=None, out="", err="", seconds=0))
    read_at = time.monotonic()
    rows = {name: _to_row(result) for name, result in results.items() if name != "pve"}
    rows |= _build_pve_rows(results["pve"], timeout)
    rows |= _read_file_rows()
    report = node_facts.build(rows, minion or "")
    if report["addresses"]:
        may_query = not quick and bool(report["quorum"] and report["quorum"]["quorate"])
        report["next_boot"] |= boot_network.report_addresses(rows["addresses"].text, may_query, timeout)
    if corosync.OVS in report["cards"]:
        _add_open_vswitch(report, rows["addresses"].text)
    note = beacon_note.read_note(time.clock_gettime(time.CLOCK_BOOTTIME))
    report |= {"alive_for": note.get("alive_for", {}), "flap_pings": note.get("flapping", {})}
    if note:
        report |= {key: note.get(key, {}) for key in ("dead_for", "lost_pings")}
    report["routes"] = _query_routes(report["runtime"], report["links"])
    report["database"] = _index_database(report["quorum"], report["runtime"], report["problems"])
    report["package"] = files.package("corosync")
    routes = _read_file_row("/proc/net/route").text
    node = Node(report["node"], report)
    report["gateway"] = system.default_interface(routes)
    report["servers"] = _describe_servers(node, rows, routes) if node.mounted else None
    report["refused"] = _find_refusal(node)
    report["disk_folder"], report["disk"] = files.find_unwritable(map(files.path, files.WRITTEN))
    if _drop_fulfilled_ha_note(node):
        report["undo"] = None
    if node.quorate and not quick:
        ceph.drop_removed_flags()
    report["noout"] = ceph.read_undo_record()
    report["damaged"] = _find_damaged()
    # Count the flapping links from Corosync's log only if the beacon has no data on them. The log cannot
    # distinguish a short pause of Corosync from a link failure.
    report["flaps"] = node.flaps if "flapping" in note else _count_flaps(node)
    # Corosync is active but has reported no links, so its process may be paused right now. Read its
    # scheduling pauses from its log.
    if node.state == "active" and not node.links:
        logged = subprocesses.run(pause_record.LOG_COMMAND, timeout=0.5).out
        report["pauses"] = pause_record.parse_log(logged, time.time())
    if node.quorate and node.ha.get("late_manager"):
        report["ha"]["lacks_manager"] = _lacks_manager(node)
    sampler.mark_counting(node, read_at)
    if (silence := watch_timer.measure_silence()) is not None:
        report["unchecked_s"] = round(silence)
    report |= _gather_exceptions(node)
    _add_receiving_guests(report, rows[VMLIST])
    if node.quorum.get("qdevice_votes") == 0:
        status = subprocesses.run(qdevice.STATUS_COMMAND, timeout=0.5).out
        report["reaches_arbiter"] = qdevice.is_connected(status)
    report |= firewall_facts.report_firewall(node, rows[CLUSTER_FW].text.encode("latin-1"))
    report["open_subnet"] = _find_open_subnet(node, rows[CLUSTER_FW])
    with contextlib.suppress(OSError):
        report["hosts_changed"] = os.stat(files.path("/etc/hosts")).st_mtime
        if template := cloud_init.read_hosts_template():
            report["hosts_template"] = template
    return report


def list_linked_networks() -> list[dict[str, str]]:
    """Return ``{node: address}`` of each link in the local corosync.conf."""
    return [*Node("", {"local": {"text": read_local_conf()}}).configured.values()]


def is_watchdog_open() -> bool:
    """Return whether HA holds this node's watchdog open, which resets it 60 s after quorum is lost.

    ``ha-manager status`` and the daemons' states show only the intended state.
    """
    return os.path.isdir(files.path(WATCHDOG))


def read_local_conf() -> str:
    """Return the text of the local corosync.conf, "" if there is none."""
    return _read_file_row(files.LOCAL_CONF).text


def _gather_exceptions(node: Node) -> dict[str, Any]:
    """Return the facts that a node reports only if they are true, or not empty."""
    table = processes.ProcessTable()
    running = [*transfers.find_transfers(table).values()]
    is_unmounted = not node.mounted and not pve.hangs(node.pmxcfs)
    facts = {
        "missing_addresses": [*filter(node.lacks, boot_network.scan_configured())],
        "has_bare_entries": is_unmounted and etc_pve_client.has_bare_entries(),
        "low_disks": free_space.list_low_disks(map(files.path, (*files.WRITTEN, database.CONFIG_DB))),
        "quit_on_old_file": node.is_stopped and boot.has_quit_on_old_file(),
        "stepped_back": step_back.renew_note(node),
        "has_newer_key": node.runs and boot.has_changed_since_start(files.AUTHKEY),
        "lacks_watch_timer": not files.changed(files.path(watch_timer.TIMER_FILE)),
        "lacks_sendmail": not mail.has_sendmail(),
        "rolls_back": runs.is_locked(runs.GOING_BACK),
        "sent": sent_files.read(),
        "transfers": running,
        "abandoned_jobs": node.mounted and replica_guard.list_abandoned_jobs(running),
        "spoiled_replicas": replica_guard.list_spoiled_guests(),
        "failed_moves": moved_disks.list_suspects(table),
        "partial_volumes": partial_volumes.list_volumes(),
        "disks_in_doubt": storages.has_disks_in_doubt(),
        "lacks_qdevice": node.conf.qdevice and not os.path.isdir(files.path(qdevice.STORE)),
    }
    return {key: value for key, value in facts.items() if value}


def _drop_fulfilled_ha_note(node: Node) -> bool:
    """Remove the record that HA must be turned back on, if HA is on again. Return whether it was removed.

    :param node: This node, with its current facts.
    """
    if not ha_undo.may_be_fulfilled(node):
        return False
    units = {ha_undo.UNITS.get(entry["function"]) for entry in node.undo["undo"]}
    queries = {unit: ["systemctl", "is-active", "--quiet", unit] for unit in units if unit}
    active = [unit for unit, result in subprocesses.run_all(queries, timeout=1.0).items() if result.rc == 0]
    # Ignore a failure to remove the note that HA must be turned back on, because a read-only disk must not
    # keep the node from reporting facts.
    with contextlib.suppress(OSError):
        # Remove the note that HA must be turned back on only if it is still the one in the node's facts. A
        # run may have turned HA off again, and written a new note since.
        is_same = (files.read_json(files.path(runs.UNDO)) or {}).get("since") == node.undo["since"]
        return is_same and ha_undo.is_undo_fulfilled(node, active) and files.remove(files.path(runs.UNDO))
    return False


def _add_open_vswitch(report: dict[str, Any], ip_text: str) -> None:
    """Add the cards and bonds of Open vSwitch to the facts. If ``ovs-vsctl`` fails, nothing is added."""
    with contextlib.suppress(files.Failed, corosync.OutputError):
        switches = bonds.parse_switches(subprocesses.output(bonds.OVS_COMMAND, timeout=1.0))
        report["cards"] = corosync.ip_cards(ip_text, switches.uplinks)
        report["bonds"] |= switches.bonds


def _add_receiving_guests(report: dict[str, Any], vmlist: node_facts.Row) -> None:
    """Add the fact ``receiving_guests``: this node's guests whose disks are still receiving a replication.

    If the list of guests cannot be read, add an entry to ``problems`` instead.
    """
    receives = [row for row in report.get("transfers", ()) if row["kind"] == "receive" and row["job"]]
    vmids = sorted({row["guest"] for row in receives})
    if not vmids:
        return
    try:
        guests = json.loads(vmlist.text).get("ids", {})
    except ValueError:
        report["problems"].append(
            f"/etc/pve/{VMLIST} cannot be read, so it is not known whether guest {', '.join(vmids)} runs"
            " on a disk that still receives a replication"
        )
        return
    if own := [vmid for vmid in vmids if guests.get(vmid, {}).get("node") == files.host()]:
        report["receiving_guests"] = own


def _count_flaps(node: Node) -> dict[str, dict[int, int]]:
    """Return ``{peer: {link: recent failures}}`` of the links that flap, from Corosync's log.

    A node without quorum returns nothing, because an outage leaves no time to read the log.
    """
    counts = [row.get("down_count") or 0 for rows in node.measured.values() for row in rows.values()]
    if not node.quorate or max(counts, default=0) < flapping.MIN_FAILURES:
        return {}
    logged = link_log.parse_failures(subprocesses.run(link_log.COMMAND, timeout=0.5).out)
    failures = {key: len(times) for key, times in logged.items() if flapping.is_flapping(times, time.time())}
    flaps = {
        name: {number: count for (nodeid, number), count in failures.items() if nodeid == row["nodeid"]}
        for name, row in node.nodelist.items()
    }
    return {name: links for name, links in flaps.items() if links}


def _lacks_manager(node: Node) -> bool:
    """Return whether HA's manager has written no status, although the cluster was stable for long enough.

    Long enough means more than ``MANAGER_GRACE`` seconds with quorum and without a change of members,
    according to the journal. Return False if the journal cannot be read.
    """
    log = subprocesses.run(ha_log.COMMAND, timeout=1.0)
    now = time.time()
    spans = ha_log.list_calm_spans(log.out, max(node.ha["written"], now - (node.uptime or now)), now)
    # ``spans`` has the lengths of the periods with quorum and unchanged members since the HA manager's last
    # status, the current period first. One that exceeds MANAGER_GRACE gave the manager time to write. If the
    # manager is on another node, count only the current period: that node's clock dates the status, so the
    # status may really be newer than the earlier periods.
    longest = max(spans) if node.ha["late_manager"] == node.name else spans[0]
    return log.rc == 0 and longest > MANAGER_GRACE


def _find_open_subnet(node: Node, cluster_fw: node_facts.Row) -> str | None:
    """Return the subnet that Proxmox VE's firewall accepts only because this node's name resolves into it."""
    interface = node.own.get(node.published.get(node.name) or "")
    return firewall_access.find_open_subnet(
        cluster_fw.text.encode("latin-1"), interface and ip.network(interface[1])
    )


def _find_damaged() -> list[stored_records.DamagedFile]:
    """Return this project's state files on the node that were found damaged, while their backups exist.

    The files of :func:`_locate_records` are checked now. Other files are listed only if an earlier read has
    found them damaged.
    """
    for row, name in _locate_records().items():
        # Reading a damaged record backs it up, and the backups are listed below. Skip an unreadable file,
        # because it cannot be backed up.
        stored_records.try_read(files.path(name), node_facts.RECORDS[row])
    return stored_records.find_damaged(files.path(files.STATE_DIR), files.path(files.RUN_DIR))


def _locate_records() -> dict[str, str]:
    """Return ``{record: path of its file}`` for this project's state files that are reported as facts.

    They include a run's lock on the node, and the records of the rollback timer and the write guard.
    ``cluster.facts.RECORDS`` has their schemas.
    """
    return {
        "busy": runs.RUN_FILE,
        "undo": runs.UNDO,
        "back": systemd_timer.ROLLBACK.locate_record(),
        "guard": systemd_timer.GUARD.record,
        "reached": runs.REACHED,
        "stable": runs.STABLE,
    }


def _describe_servers(node: Node, rows: dict[str, node_facts.Row], routes: str) -> external_servers.Servers:
    storage_cfg = rows[external_servers.STORAGE_CFG].text
    return external_servers.describe_servers(
        node.name,
        storage_cfg,
        rows[external_servers.CEPH_CONF].text,
        arbiter=node.conf.device.get("net.host", ""),
        hosts_file=rows["hosts"].text,
        mounts=_read_file_row("/proc/mounts").text if storage_cfg else "",
        routes=routes,
    )


def _to_row(result: subprocesses.Result) -> node_facts.Row:
    """Return a child process's exit code, output and error text, as a row for ``node_facts.build``."""
    return node_facts.Row(result.rc, result.out, "" if result.late else result.complaint)


def _build_pve_rows(result: subprocesses.Result, timeout: float) -> dict[str, node_facts.Row]:
    """Return the rows read from ``/etc/pve``. If the child process hung, every row is an error."""
    Row = node_facts.Row
    try:
        answer = etc_pve_client.answered(result, timeout)
    except etc_pve_client.NoAnswer as exc:
        error_row = Row(None, said=f"no answer within {timeout:g} s") if exc.late else Row(1, said=str(exc))
        return dict.fromkeys(("link", *daemon.PVE_FILES), error_row)
    # The parser of the facts expects the mode of the symlink /etc/pve/local, as ``stat -c %f`` prints it:
    # a1ed (0755) if /etc/pve is writable, a16d (0555) if it is read-only. 0 means that it is not mounted.
    mode = "a1ed" if answer["writable"] else "a16d" if answer["mounted"] else "0"
    rows = {"link": Row(1, said=answer["said"]) if answer["said"] else Row(0, mode)}
    for name, path in daemon.PVE_FILES.items():
        text = answer["files"].get(path)
        rows[name] = Row(1, said=answer["errors"].get(path, "")) if text is None else Row(0, text)
    return rows


def _read_file_rows() -> dict[str, node_facts.Row]:
    """Return the inputs of ``node_facts.build`` that need neither ``/etc/pve`` nor a subprocess.

    They include the local corosync.conf, ``/etc/hosts``, this project's state files and the uptime.
    """
    names = {"local": files.LOCAL_CONF, "hosts": "/etc/hosts", "hostname": "/etc/hostname"}
    names |= _locate_records()
    return {
        "time": node_facts.Row(0, repr(time.time())),
        "uptime": node_facts.Row(0, boot.read_uptime_files()),
        "host": node_facts.Row(0, files.host()),
        "watchdog": node_facts.Row(0 if is_watchdog_open() else 1),
        **{row: _read_file_row(name) for row, name in names.items()},
        **_read_key_rows(),
    }


def _read_file_row(name: str) -> node_facts.Row:
    try:
        # Read at most one byte more of corosync.conf than the size limit, because a damaged file may be huge.
        data = files.read(path := files.path(name), conf.MAX_FILE + 1 if name == files.LOCAL_CONF else None)
    except OSError as exc:
        return node_facts.Row(1, said=files.why(exc))
    if data is None:
        return node_facts.Row(1, said=f"{path} does not exist")
    return node_facts.Row(0, data.decode("latin-1"))


def _read_key_rows() -> dict[str, node_facts.Row]:
    """Return the rows for the authkey's digest, mode and owner. The key itself never leaves the node."""
    try:
        stat = os.stat(path := files.path(files.AUTHKEY))
        digest = files.sha256(files.read(path) or b"")
    except FileNotFoundError:
        return {}
    except OSError as exc:
        return {"key": node_facts.Row(1, said=files.why(exc))}
    owner = f"{_lookup_name(pwd.getpwuid, stat.st_uid)}:{_lookup_name(grp.getgrgid, stat.st_gid)}"
    return {
        "key": node_facts.Row(0, digest),
        "keymode": node_facts.Row(0, f"{stat.st_mode & 0o7777:04o} {owner}"),
    }


def _lookup_name(lookup: Callable, number: int) -> str:
    try:
        return lookup(number)[0]
    except KeyError:
        return str(number)


def _query_routes(running: dict | None, links: dict) -> list[dict]:
    """Return the interface through which the kernel routes each link that is down.

    A routing rule that belongs to another network may be why the link is down.
    """
    if not running:
        return []
    down_links = system.dead_links(running, links)
    results = subprocesses.run_all(dict(enumerate(map(system.route_command, down_links))), timeout=1.0)
    return [
        link | {"dev": system.route_device(results[number].out)} for number, link in enumerate(down_links)
    ]


def _index_database(quorum: dict | None, running: dict, problems: list[str]) -> dict | None:
    """Return the index of pmxcfs's ``config.db``: its version, time, and a digest of each file in it.

    The split-brain rule compares these digests between the sides. Return None unless this node is quorate
    without some of its peers, and reports for its side. If the database cannot be read, add the error to
    ``problems`` and return None.
    """
    if not quorum or not quorum["quorate"] or len(quorum["members"]) >= max(2, len(running["nodes"])):
        return None
    if running["nodeid"] in sorted(quorum["members"])[INDEX_REPORTERS:]:
        return None
    try:
        return database.index()
    except OSError as exc:
        problems.append(str(exc))
        return None


def _find_refusal(node: Node) -> str | None:
    """Return why Corosync would refuse the local corosync.conf.

    Return None if the file is missing, if Corosync already runs with it, or if the check times out.
    """
    if node.text("local") is None or node.runs and node.runs_its_file():
        return None
    # Read the local corosync.conf again, because a secret key in it is hidden in the facts' copy.
    result = daemon.check_config(read_local_conf().encode("latin-1"), timeout=1.0)
    return None if result["rc"] is None else result["text"]
