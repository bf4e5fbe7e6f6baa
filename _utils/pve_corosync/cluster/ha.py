"""HA and its watchdog: what the facts of all nodes say, and what must happen before a plan that may lose
quorum.

Facts: a node with an open watchdog resets itself about 60 s after its last renewal without quorum
(watchdog-mux.c, LRM.pm; renewals are up to 10 s apart); ``/run/watchdog-mux.active`` exists while any client
holds it open; ``crm-command disarm-ha`` exists from pve-ha-manager 5.1.3 on and needs quorum; without it all
LRMs are stopped first, then the CRMs (the other order ends in a reset); an LRM with running services does not
let go without quorum.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from pve_corosync.cluster.networks.quality import list_disturbing_paths
from pve_corosync.messages import format_message
from pve_corosync.tools.section_config import parse_sections

if TYPE_CHECKING:
    from pve_corosync.cluster.cluster import Cluster

#: seconds after its last renewal at which an armed node resets itself. A renewal needs a write.
FENCE_AFTER = 60
#: seconds from a fault to the first write that fence no node. The last renewal may be 10 s older than the
#: fault, the next one comes up to 5 s after writes are back, and 5 s are kept in reserve. The time that
#: Corosync needs to notice the fault counts, and so do writes that hang in spite of quorum.
SAFE_LOSS = 40
#: seconds after which a status in /etc/pve counts as old (Status.pm).
STALE_AFTER = 30
#: seconds for which a manager may write nothing: it waits up to 120 s for a lock, and then for its round.
MANAGER_GRACE = 120 + STALE_AFTER
DISARM_SINCE = (5, 1, 3)
#: the assumed state of HA if only the Corosync facts are known.
IN_SERVICE = {"lrm": "active", "crm": "active", "disarm_supported": True, "configured": None}


def disarm_supported(version: str, usage: str = "") -> bool:
    """Tell whether ``ha-manager crm-command disarm-ha`` exists.

    :param version: version of the package pve-ha-manager as dpkg-query prints it, ``""`` if unknown.
    :param usage: output of ``ha-manager help``, used where the version is unknown.
    """
    numbers = re.match(r"(?:\d+:)?(\d+)\.(\d+)(?:\.(\d+))?", version.strip())
    if numbers:
        return tuple(int(part or 0) for part in numbers.groups()) >= DISARM_SINCE
    return re.search(r"\bdisarm-ha\b", usage) is not None


@functools.lru_cache(maxsize=1)  # a console gets this file from every peer
def resources(text: str) -> Mapping[str, str]:
    """Return the HA resources that are managed: ``{"vm:100": "started"}``, without those in state
    ``ignored``.

    :param text: ``/etc/pve/ha/resources.cfg``, ``""`` if there is none.
    """
    rows = {name: row for name, row in parse_sections(text).items() if name.startswith(("vm:", "ct:"))}
    states = {name: row.get("state", "started") for name, row in rows.items()}  # the default of PVE
    return {name: state for name, state in states.items() if state != "ignored"}


def shutdown_policy(text: str) -> str:
    """Return what HA does with a node's services when that shuts down: ``conditional``, the default,
    ``freeze``, ``failover`` or ``migrate`` (PVE/DataCenterConfig.pm).

    :param text: ``/etc/pve/datacenter.cfg``, ``""`` if there is none.
    """
    found = re.findall(r"^ha:.*?\bshutdown_policy=(\w+)", text, re.MULTILINE)
    return found[-1] if found else "conditional"


def find_missing_units(state: dict) -> dict[str, str]:
    """Return ``{unit: its ActiveState}`` of HA's services that should run on a node, and do not.

    An operator may disable them on a node that no HA guest may use.

    :param state: of ``ha_manager.facts``.
    """
    disabled = state.get("disabled") or ()
    excused = disabled if state.get("is_needed") is False else ()
    units = {"pve-ha-lrm": state["lrm"], "pve-ha-crm": state["crm"]}
    return {unit: found for unit, found in units.items() if found != "active" and unit not in excused}


def describe(state: dict) -> str:
    """Return one line about HA on one node.

    :param state: ``{"configured", "armed", "lrm", "crm", …}`` of ``ha_manager.facts``.
    """
    units = f"(LRM {state['lrm']}, CRM {state['crm']})"
    if state["armed"]:
        return (
            f"armed: the watchdog {'is open' if state.get('watchdog', True) else 'is about to open'} {units}"
        )
    if state["configured"]:
        return f"standby: resources are configured, the watchdog is closed {units}"
    if state["configured"] is None:
        return "unknown: /etc/pve/ha/resources.cfg could not be read; the watchdog is closed"
    return "unused: no resource is configured, the watchdog is closed"


def guard(
    expected_loss_s: float,
    ha: dict[str, dict | None],
    quorate: bool,
    seen: Iterable[str] = (),
    cut: Iterable[str] = (),
    stalls: bool = False,
) -> dict[str, Any]:
    """Decide what must happen to HA around a plan.

    :param expected_loss_s: seconds without quorum that the plan expects; 0 for a live plan.
    :param ha: ``{node: facts of ha_manager.facts, or None for a node that gave none}``.
    :param quorate: whether all nodes are quorate now, and can write.
    :param seen: nodes whose watchdog was seen open otherwise, also without facts of ``ha_manager.facts``.
    :param cut: the nodes without quorum, where others have it.
    :param stalls: the nodes have quorum, but their writes stall.
    :returns: ``{"action": "none"|"disarm"|"stop"|"refuse", "text", "before", "after"}``. The last two are
        lists of ``{"function", "nodes": [names], "kwargs": {}, "text"}``: each entry runs on its nodes at
        once and must be done on all of them before the next; those of ``after`` run when the work is over,
        also when it failed, and only once all nodes are members again.
    """
    known = {node: state for node, state in ha.items() if state}
    armed = sorted({node for node, state in known.items() if state["armed"]}.union(seen))
    unknown = sorted(ha.keys() - known.keys())
    used = any(state["configured"] is not False for state in known.values())
    action = "none"
    sequence: dict[str, list[dict]] = {"before": [], "after": []}
    if expected_loss_s <= 0:
        case = "idle" if not armed else "short" if quorate else "live/stalls" if stalls else "live"
    elif not armed and not used and known:  # what is configured is the same on all nodes
        case = "unused"
    elif not quorate and (armed or not known):
        # A part with quorum could disarm for itself, but the cluster is disarmed only once every LRM has let
        # go, and the one that is cut off does not learn of it (LRM.pm, Status.pm).
        action = "refuse"
        case = "lost-armed" if armed else "lost-unknown"
    elif not quorate:
        action = "stop"
        sequence = _stop(known, quorate=False)
        case = "lost-stop"
    elif not armed and not unknown:
        case = "closed"
    elif known and all(state["disarm_supported"] for state in known.values()):
        action = "disarm"
        sequence = _disarm(known)
        case = "disarm"
    elif unknown:
        action = "refuse"
        case = "silent"
    else:
        action = "stop"
        sequence = _stop(known)
        case = "stop"
    words: dict[str, Any] = {"loss": expected_loss_s, "fence": FENCE_AFTER, "safe": SAFE_LOSS}
    words |= {"armed": armed, "on": armed or "unknown", "silent": unknown}
    words["lost"] = format_message(
        "ha-lost/cut" if cut else "ha-lost/stalls" if stalls else "ha-lost", nodes=cut
    )
    text = format_message(f"ha-{case}", risk=format_message("ha-risk", **words), **words)
    if case == "lost-stop" and unknown:
        text = format_message("ha-lost-silent", text=text, silent=unknown)
    return {"action": action, "text": text} | sequence


def _disarm(known: dict[str, dict]) -> dict[str, list[dict]]:
    nodes = sorted(known)
    crm = (_active(known, "crm") or nodes)[:1]
    disarm = _entry("disarm", crm, "disarm HA for the whole cluster, services frozen", mode="freeze")
    return {
        "before": [disarm, _entry("wait_released", nodes, "wait until the watchdog is closed")],
        "after": [_entry("arm", crm, "arm HA again for the whole cluster")],
    }


def _stop(known: dict[str, dict], quorate: bool = True) -> dict[str, list[dict]]:
    """LRMs before CRMs; back in reverse order, LRM first where quorum was lost, as PVE documents it."""
    stops = []
    starts = []
    if lrms := _active(known, "lrm"):
        stops.append(_entry("stop_lrm", lrms, "stop the LRM and wait until it ended"))
        starts.append(_entry("start_lrm", lrms, "start the LRM"))
    if crms := _active(known, "crm"):
        stops.append(_entry("stop_crm", crms, "stop the CRM and wait until the watchdog is closed"))
        starts.append(_entry("start_crm", crms, "start the CRM"))
    return {"before": stops, "after": starts[::-1] if quorate else starts}


def _active(known: dict[str, dict], daemon: str) -> list[str]:
    return sorted(node for node, state in known.items() if state[daemon] == "active")


def _entry(function: str, nodes: list[str], text: str, **kwargs: str) -> dict[str, Any]:
    return {"function": f"ha_manager.{function}", "nodes": nodes, "kwargs": kwargs, "text": text}


def list_armed_nodes(cluster: Cluster, nodes: list[str]) -> list[str]:
    """Return the nodes whose watchdog is open, according to their Corosync facts."""
    return [name for name in nodes if cluster.node(name).armed]


def list_stalled_nodes(cluster: Cluster) -> list[str]:
    """Return the nodes that have quorum but whose writes stall. For the watchdog, that is the same as none.

    Totem's token passes every member, so one unstable path between two of them stalls them all.
    """
    members = [cluster.node(name).members for ends in list_disturbing_paths(cluster) for name in ends]
    return [name for name in cluster.with_quorum if cluster.node(name).members in members]


def decide_guard(
    expected_loss_s: float, ha: dict, cluster: Cluster, nodes: list[str], armed: Iterable[str] = ()
) -> dict[str, Any]:
    """Return the decision of :func:`guard` for some nodes of a cluster, given their current quorum.

    :param armed: the nodes whose watchdog is known to be open.
    """
    answered = [name for name in nodes if name in cluster.answered]
    cut_off = [name for name in answered if name not in cluster.with_quorum]
    if cut_off == answered:  # no side has quorum
        return guard(expected_loss_s, ha, False, armed)
    if not cut_off and set(answered).intersection(list_stalled_nodes(cluster)):
        return guard(expected_loss_s, ha, False, armed, stalls=True)
    return guard(expected_loss_s, ha, not cut_off, armed, cut_off)


def forecast_guard(expected_loss_s: float, cluster: Cluster, nodes: list[str]) -> str:
    """Return the effect of a plan on HA, as one sentence.

    It is the decision that the run makes, but from the Corosync facts alone: whether HA is disarmed or its
    services are stopped is only known once the nodes are asked.
    """
    known = {name: cluster.answered[name].ha for name in nodes if name in cluster.answered}
    assumed = {name: IN_SERVICE | row if row else None for name, row in known.items()}
    decision = decide_guard(expected_loss_s, assumed, cluster, nodes)
    if decision["action"] != "disarm":
        return decision["text"]
    armed = list_armed_nodes(cluster, nodes)
    return format_message("ha-armed" if armed else "ha-armed/unknown", nodes=armed, seconds=expected_loss_s)
