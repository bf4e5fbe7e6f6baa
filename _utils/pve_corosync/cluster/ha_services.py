"""The placement and migration of HA services, read from the HA manager's files in /etc/pve.

HA behaves as follows (pve-ha-manager Manager.pm, LRM.pm, NodeStatus.pm):

- A service that leaves a node for maintenance records that node as its ``maintenance_node``.
- HA decides whether to move the service back in the round in which that node is ``online`` again. If the
  service stays away, its ``maintenance_node`` remains set.
- A moving service is listed under its source node until it has arrived.
- While HA is disarmed, nothing moves. In mode ``freeze``, each service has the state ``freeze`` until HA is
  armed again.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from pve_corosync.cluster import ha, response_schemas
from pve_corosync.cluster.ha_rules import GROUPS, RESOURCES, RULES, parse_affinities
from pve_corosync.texts import split_lines
from pve_corosync.tools.section_config import parse_sections

MANAGER = "ha/manager_status"
#: the file with the commands that the HA manager processes in its next round.
QUEUE = "ha/crm_commands"
FILES = (QUEUE, MANAGER, RESOURCES, RULES, GROUPS)

#: the states of a service that HA keeps stopped, or no longer manages. In ``error``, the guest may still run.
AT_REST = ("stopped", "error")
#: the states of a service in transition.
MOVING = ("migrate", "relocate", "fence", "recovery", "request_stop", "request_start_balance")
_STATUS = {
    "timestamp": response_schemas.number,
    "master_node": response_schemas.text,
    "disarm": {"mode state": response_schemas.text},
    "node_status": {response_schemas.text: response_schemas.text},
    "node_request": {response_schemas.text: response_schemas.plain},
    "service_status": {
        response_schemas.text: {"state! node! target maintenance_node uid": response_schemas.text}
    },
}


@dataclass(frozen=True)
class Service:
    name: str  #: HA's ID of the service, such as ``vm:100``
    state: str  #: the manager's state; ``starting`` until the service is seen running
    node: str
    target: str  #: the node to which the service is moving; "" if it is not moving
    origin: str  #: the node that the service has left for maintenance, or ""
    uid: str  #: the ID of the manager's request to the node; new for each migration attempt


@dataclass(frozen=True)
class Services:
    """The HA services of the whole cluster."""

    rows: tuple[Service, ...]
    disarmed: str  #: the mode, ``freeze`` or ``ignore``, if HA is disarmed or about to be; otherwise ""
    active: bool  #: whether a manager is running, judged by the age of its status
    nodes: Mapping[str, str]  #: ``{node: its state in HA}``, such as ``online`` or ``maintenance``
    in_maintenance: frozenset[str]  #: nodes for which an operator requested maintenance mode
    master: str  #: the node of the manager
    #: when the manager last wrote its status, in seconds since the epoch; None if there is no status
    written: float | None
    queued: tuple[str, ...]  #: the commands that the manager has not processed yet
    #: the services that may be limited to certain nodes: by a strict rule, a restricted group, or an option
    #: that is not understood
    bound: frozenset[str]

    @classmethod
    def read(cls, texts: Mapping[str, str | None], now: float) -> Services:
        """Parse the contents of :data:`FILES`; only the manager's status is required.

        :raises ValueError: the manager's status cannot be read.
        """
        services = cls._parse(tuple(map(texts.get, FILES)))
        return replace(services, active=abs(now - (services.written or 0)) <= ha.STALE_AFTER)

    @classmethod
    @functools.lru_cache(maxsize=4)  # a console gets these files from every peer, in every gather
    def _parse(cls, contents: tuple[str | None, ...]) -> Services:
        texts = dict(zip(FILES, contents))
        status = response_schemas.shaped(_STATUS, json.loads(texts[MANAGER] or "{}"))
        nodes = status.get("node_status") or {}
        config = parse_sections(texts.get(RESOURCES) or "")
        rows = []
        for name, row in (status.get("service_status") or {}).items():
            options = config.get(name, {})
            state = row["state"]
            if state == "freeze" and options.get("state") in ("stopped", "disabled"):
                state = "stopped"
            if state == "started" and not row.get("running"):
                state = "starting"
            origin = row.get("maintenance_node") or ""
            target = row.get("target") or ""
            rows.append(Service(name, state, row["node"], target, origin, row.get("uid") or ""))
        requests = status.get("node_request") or {}
        return cls(
            rows=tuple(sorted(rows, key=lambda service: service.name)),
            disarmed=(status.get("disarm") or {}).get("mode") or "",
            active=False,
            nodes=nodes,
            in_maintenance=frozenset(
                name for name, row in requests.items() if (row or {}).get("maintenance")
            ),
            master=status.get("master_node") or "",
            written=status.get("timestamp"),
            queued=tuple(split_lines(texts.get(QUEUE) or "")),
            bound=frozenset(
                name for name, row in parse_affinities(texts).items() if row.is_strict or row.unknown
            ),
        )

    def describe_node(self, node: str) -> dict[str, Any]:
        """Return a node's HA state and its services, according to HA's files in ``/etc/pve``.

        This is part of the result of ``ha_manager.at_reboot``, which explains each key.
        """
        return {
            "maintenance": node in self.in_maintenance,
            "state": self.nodes.get(node, ""),
            "disarmed": self.disarmed,
            "services": self.list_on_node(node),
            "stuck": self.list_stuck(node),
            "kept_free": sorted(self.in_maintenance - {node}) if self.active else [],
            "unsettled": self.list_unsettled(node),
            "attempts": self.list_attempts(node),
            "staying": self.list_staying(node),
            "failed": self.list_failed(node),
            "states": {row.name: row.state for row in self.rows},
        }

    def list_on_node(self, node: str) -> dict[str, str]:
        """Return the services that run on a node or are moving to it: ``{"vm:100": state}``."""
        rows = [service for service in self.rows if node in (service.node, service.target)]
        return {service.name: service.state for service in rows if service.state not in AT_REST}

    def list_failed(self, node: str) -> list[str]:
        """Return the services on a node that are in the state ``error``; their guests may still run."""
        return [row.name for row in self.rows if row.node == node and row.state == "error"]

    def list_targets(self, node: str) -> list[str]:
        """Return the nodes to which HA could move the services of ``node``: all others that are online."""
        return sorted(name for name, state in self.nodes.items() if state == "online" and name != node)

    def list_stuck(self, node: str) -> list[str]:
        """Return the services that run on or move to a node, if HA cannot move them; else an empty list.

        HA cannot move them if no manager is running, HA is disarmed, or no other node is online.
        """
        can_move = self.active and not self.disarmed and self.list_targets(node)
        return [] if can_move else list(self.list_on_node(node))

    def list_attempts(self, node: str) -> dict[str, str]:
        """Return ``{service: uid of the attempt}`` for the services that are moving away from a node."""
        return {row.name: row.uid for row in self.rows if row.node == node and row.target}

    def list_staying(self, node: str) -> dict[str, str]:
        """Return ``{service: its node}`` for the services that left a node for maintenance and do not return.

        The result is empty until that node is online again and HA is armed, because only then does HA decide.
        """
        if self.disarmed or self.nodes.get(node) != "online":
            return {}
        evacuated = [row for row in self.rows if row.origin == node != row.node]
        return {row.name: row.node for row in evacuated if row.state not in (*MOVING, "freeze")}

    def list_unsettled(self, node: str) -> dict[str, str]:
        """Return ``{service: progress}`` for the services that HA must still start on or move to a node."""
        if self.disarmed:
            return {}
        staying = self.list_staying(node)
        pending = {}
        for service in self.rows:
            is_returning = service.origin == node != service.node and node not in self.in_maintenance
            is_on_node = node in (service.node, service.target)
            if is_on_node and service.state in (*MOVING, "freeze", "starting", "request_start"):
                pending[service.name] = service.state
            elif is_returning and service.name not in staying:
                pending[service.name] = f"on {service.node}"
        return pending

    def needs_watchdog(self, node: str) -> bool:
        """Return whether HA will open the watchdog of a node that has quorum.

        That can take up to 20 s after HA is armed. The manager's node opens its watchdog if any node has an
        active service. A frozen service counts only while a manager is running, because only then does it
        start.
        """
        if self.disarmed:
            return False
        rows = [row for row in self.rows if row.state not in AT_REST]
        if self.active:
            return any(node in (row.node, row.target, self.master) for row in rows)
        return any(row.node == node and row.state != "freeze" for row in rows)

    def find_queued(self, *commands: str) -> str:
        """Return whichever of these commands was queued last, or "" if none is queued."""
        for line in reversed(self.queued):
            for command in commands:
                if f"{line} ".startswith(f"{command} "):
                    return command
        return ""


def find_missing_replicas(texts: Mapping[str, str | None], node: str) -> dict[str, list[str]]:
    """Return ``{service: nodes}`` on which HA may recover a node's replicated guest without an enabled job.

    :param texts: the contents of :data:`FILES`, and of ``replication.cfg``.
    :raises ValueError: the manager's status cannot be read.
    """
    services = Services.read(texts, 0)
    affinities = parse_affinities(texts)
    covered: dict[str, set[str | None]] = {}
    for header, job in parse_sections(texts.get("replication.cfg") or "").items():
        ends = covered.setdefault(header.partition(":")[2].partition("-")[0], {node})
        if job.get("disable", "0") == "0":
            ends.update((job.get("target"), job.get("source")))
    missing = {}
    for row in services.rows:
        ends = covered.get(row.name.partition(":")[2], set())
        if ends and row.node == node and row.name in affinities:
            others = [name for name, state in services.nodes.items() if name not in ends and state != "gone"]
            missing[row.name] = sorted(filter(affinities[row.name].may_use, others))
    return {name: nodes for name, nodes in missing.items() if nodes}


def may_use_node(texts: Mapping[str, str | None], node: str) -> bool:
    """Return whether HA has a service on a node, or may move one there.

    Only a strict rule or a restricted group keeps a service away.

    :param texts: the contents of :data:`FILES`.
    :raises ValueError: the manager's status cannot be read.
    """
    if any(node in (row.node, row.target) for row in Services.read(texts, 0).rows):
        return True
    managed = ha.resources(texts.get(RESOURCES) or "")
    affinities = [row for name, row in parse_affinities(texts).items() if name in managed]
    return any(row.may_use(node) for row in affinities)
