"""Rules about settings that ``corosync -t`` accepts although they have no effect, or a harmful one."""

from __future__ import annotations

from collections.abc import Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.conf.startup_settings import find_obstacles, list_enabled_options, waits_for_all
from pve_corosync.findings import Finding, found
from pve_corosync.rules.conf_copies import in_file, place
from pve_corosync.texts import parse_integer

#: a token timeout below this many milliseconds is reported as ``token-short``: too short for the timers of
#: knet.
SHORT_TOKEN_MS = 1000
#: the dotted paths of the sections of corosync.conf that corosync, corosync-qdevice or libnozzle read
#: (coroparse.c, totemconfig.c, logconfig.c, votequorum.c,
#: qdevices/qdevice-net-instance.c, corosync.conf(5), corosync-qdevice(8))
KNOWN_SECTIONS = """totem totem.interface totem.interface.member logging logging.logger_subsys
    logging.logging_daemon nodelist nodelist.node quorum quorum.device quorum.device.net
    quorum.device.heuristics uidgid system nozzle resources resources.system resources.system.memory_used
    resources.system.load_15min resources.process resources.process.memory_used""".split()


def check_token(cluster: Cluster) -> Iterator[Finding]:
    """Check that the token timeout is long enough for the timers of knet."""
    token = cluster.token()
    if token < SHORT_TOKEN_MS:
        yield found("token-short", token=token)


def check_sections(cluster: Cluster) -> Iterator[Finding]:
    """Report the sections of corosync.conf that no program reads; of nested ones, only the outermost."""
    if not cluster.base:
        return
    for path in cluster.view.sections:
        outer, _, name = path.rpartition(".")
        if path in KNOWN_SECTIONS or outer not in ("", *KNOWN_SECTIONS):
            continue
        variant = "device" if name in ("device", "qdevice") else ""
        values = {"where": place(cluster), "in_file": in_file(cluster)}
        yield found("conf-section-unknown", variant, places=cluster.base.places, section=path, words=values)


def check_conflicting_quorum_options(cluster: Cluster) -> Iterator[Finding]:
    """Report combinations of votequorum's options that keep Corosync from starting."""
    if not cluster.base or not cluster.view:
        return
    severity = "error" if cluster.strategy == "restart" else "warning"
    values = {"where": place(cluster)}
    for obstacle in find_obstacles(cluster.base.text):
        key = obstacle.path.removeprefix("quorum.")
        if (key, obstacle.reason) == ("two_node", "beside-device"):
            yield found("two-node-odd", obstacle.reason, severity=severity, qdevice=True, words=values)
        elif obstacle.reason in ("beside-device", "odd"):
            yield found("quorum-conflict", obstacle.reason, severity=severity, key=key, words=values)


def check_idle_quorum_options(cluster: Cluster) -> Iterator[Finding]:
    """Report the options of votequorum that are set, but have no effect."""
    if not cluster.view:
        return
    quorum = cluster.view.quorum
    enabled = list_enabled_options(quorum)
    has_odd_votes = sum(cluster.votes().values()) % 2 == 1
    values = {"where": place(cluster)}
    is_lone_tie_breaker = "auto_tie_breaker" in enabled and "last_man_standing" not in enabled
    if is_lone_tie_breaker and has_odd_votes and not waits_for_all(quorum):
        yield found("quorum-conflict", "idle-odd", key="auto_tie_breaker", words=values)
    if {"auto_tie_breaker", "two_node"} <= enabled:
        yield found("quorum-conflict", "idle-two-node", key="two_node", words=values)
    window = "last_man_standing_window"
    if window in quorum and "last_man_standing" not in enabled:
        yield found("quorum-conflict", "idle-window", key=window, words=values)
    elif parse_integer(quorum.get(window)) == 0:
        yield found("quorum-conflict", "window-zero", key=window, words=values)


RULES = (check_token, check_sections, check_conflicting_quorum_options, check_idle_quorum_options)
