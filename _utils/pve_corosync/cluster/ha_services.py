"""Where HA has its services and where it moves them: what its manager keeps in /etc/pve.

Facts (pve-ha-manager Manager.pm, LRM.pm, NodeStatus.pm): a service that leaves a node for a maintenance
remembers it as its ``maintenance_node``. HA decides on moving it back in the round in which that node is
``online`` again; if it decides against, the mark remains. A service is listed under the node that it leaves
until it has arrived. While HA is disarmed nothing moves, and in mode ``freeze`` each service has the state
``freeze`` until HA is armed again.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass

from pve_corosync.cluster import answers, ha
from pve_corosync.texts import split_lines

MANAGER = "ha/manager_status"
RESOURCES = "ha/resources.cfg"
#: limits of services to nodes: of Proxmox VE 9, and before that.
RULES = "ha/rules.cfg"
GROUPS = "ha/groups.cfg"
#: the commands that the manager takes in its next round.
QUEUE = "ha/crm_commands"
FILES = (QUEUE, MANAGER, RESOURCES, RULES, GROUPS)

#: such a service does not run, or HA does not manage it.
AT_REST = ("stopped", "error")
#: what HA does with a service on its way.
MOVING = ("migrate", "relocate", "fence", "recovery", "request_stop", "request_start_balance")
_STATUS = {
    "timestamp": answers.number,
    "master_node": answers.text,
    "disarm": {"mode state": answers.text},
    "node_status": {answers.text: answers.text},
    "node_request": {answers.text: answers.plain},
    "service_status": {answers.text: {"state! node! target maintenance_node uid": answers.text}},
}


@dataclass(frozen=True)
class Service:
    name: str  #: as ``vm:100``
    state: str  #: of the manager; ``starting`` until its start was seen
    node: str
    target: str  #: the node to which it is moving
    origin: str  #: the node that it has left for a maintenance
    uid: str  #: of the manager's request to the node; new for each attempt to migrate


@dataclass(frozen=True)
class Services:
    """The services of HA in the whole cluster."""

    rows: tuple[Service, ...]
    disarmed: str  #: the mode, ``freeze`` or ``ignore``, if HA is disarmed or about to be
    active: bool  #: a manager is at work
    nodes: Mapping[str, str]  #: ``{node: online, maintenance, unknown, …}``
    kept_free: frozenset[str]  #: nodes for which an operator has asked for the maintenance mode
    master: str  #: the node of the manager
    written: float | None  #: when it last wrote its status
    queued: tuple[str, ...]  #: commands that it has not taken yet
    bound: frozenset[str]  #: services that a strict rule or a restricted group names

    @classmethod
    def read(cls, texts: Mapping[str, str | None], now: float) -> Services:
        """Read them from the texts of :data:`FILES`; all but the manager's status may be left out.

        :raises ValueError: the manager's status cannot be read.
        """
        status = answers.shaped(_STATUS, json.loads(texts[MANAGER] or "{}"))
        nodes = status.get("node_status") or {}
        config = ha.sections(texts.get(RESOURCES) or "")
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
            active=abs(now - (status.get("timestamp") or 0)) <= ha.STALE_AFTER,
            nodes=nodes,
            kept_free=frozenset(name for name, row in requests.items() if (row or {}).get("maintenance")),
            master=status.get("master_node") or "",
            written=status.get("timestamp"),
            queued=tuple(split_lines(texts.get(QUEUE) or "")),
            bound=_find_bound(texts, config),
        )

    def on(self, node: str) -> dict[str, str]:
        """Return what HA runs on a node, or is about to: ``{"vm:100": state}``."""
        rows = [service for service in self.rows if node in (service.node, service.target)]
        return {service.name: service.state for service in rows if service.state not in AT_REST}

    def list_targets(self, node: str) -> list[str]:
        """Return the other nodes that are online for HA."""
        return sorted(name for name, state in self.nodes.items() if state == "online" and name != node)

    def stuck(self, node: str) -> list[str]:
        """Return the services on a node if HA moves nothing now, or has no other node."""
        can_move = self.active and not self.disarmed and self.list_targets(node)
        return [] if can_move else list(self.on(node))

    def list_attempts(self, node: str) -> dict[str, str]:
        """Return the uid of each migration away from a node."""
        return {row.name: row.uid for row in self.rows if row.node == node and row.target}

    def list_staying(self, node: str) -> dict[str, str]:
        """Return the services that left a node for its maintenance and do not come back, with their nodes."""
        if self.disarmed or self.nodes.get(node) != "online":
            return {}
        away = [row for row in self.rows if row.origin == node != row.node]
        return {row.name: row.node for row in away if row.state not in (*MOVING, "freeze")}

    def unsettled(self, node: str) -> dict[str, str]:
        """Return the services that HA still has to start on a node, or to move there, and how far each is."""
        if self.disarmed:
            return {}
        staying = self.list_staying(node)
        found = {}
        for service in self.rows:
            back = service.origin == node != service.node and node not in self.kept_free
            here = node in (service.node, service.target)
            if here and service.state in (*MOVING, "freeze", "starting", "request_start"):
                found[service.name] = service.state
            elif back and service.name not in staying:
                found[service.name] = f"on {service.node}"
        return found

    def needs_watchdog(self, node: str) -> bool:
        """Tell whether a node with quorum opens its watchdog, which takes up to 20 s after HA was armed.

        The manager's node does so for any service. A frozen service only starts under a living manager.
        """
        if self.disarmed:
            return False
        rows = [row for row in self.rows if row.state not in AT_REST]
        if self.active:
            return any(node in (row.node, row.target, self.master) for row in rows)
        return any(row.node == node and row.state != "freeze" for row in rows)

    def find_queued(self, *commands: str) -> str:
        """Return which of some commands is the last in the queue, "" if none is there."""
        for line in reversed(self.queued):
            for command in commands:
                if f"{line} ".startswith(f"{command} "):
                    return command
        return ""


def _find_bound(texts: Mapping[str, str | None], config: dict[str, dict[str, str]]) -> frozenset[str]:
    """Return the services that may be limited to some nodes. Which nodes these are is for HA to say."""
    groups = ha.sections(texts.get(GROUPS) or "")
    restricted = {name for name, group in groups.items() if group.get("restricted") == "1"}
    bound = {name for name, options in config.items() if f"group:{options.get('group')}" in restricted}
    for rule in ha.sections(texts.get(RULES) or "").values():
        if rule.get("strict") == "1" and rule.get("disable", "0") == "0":
            bound.update(re.findall(r"\w+:\d+", rule.get("resources", "")))
    return frozenset(bound)
