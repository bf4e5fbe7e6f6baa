"""The result of one check before a reboot, and the base class of all such checks. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found


@dataclass(frozen=True)
class Check:
    """The result of one check."""

    subject: str
    text: str
    finding: Finding | None = None  #: the obstacle to the reboot; None if the check has passed


@dataclass(frozen=True)
class NodeChecks:
    """Checks of one node that is about to be rebooted."""

    cluster: Cluster
    node: Node
    problems: Mapping[str, str]  #: ``{part: error}`` for the unreadable parts of ``corosync.ready_facts``

    def _fail(
        self, subject: str, code: str, variant: str = "", params: dict | None = None, **data: Any
    ) -> Check:
        params = {"minion": self.cluster.layout.minion(self.node.name)} | (params or {})
        finding = found(code, variant, words=params, node=self.node.name, **data)
        return Check(subject, finding["text"], finding)

    def _fail_unread(self, subject: str, part: str) -> Check:
        """Return a failed check for facts that could not be read."""
        error = self.problems.get(part, "not reported")
        return self._fail(subject, "reboot-unread", part=subject, error=error)
