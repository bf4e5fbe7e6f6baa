"""One check before a reboot, and the base of the classes that make such checks. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found


@dataclass(frozen=True)
class Check:
    """One thing that was looked at."""

    subject: str
    text: str
    finding: Finding | None = None  #: what stands against the reboot


@dataclass(frozen=True)
class NodeChecks:
    """Checks of one node that is about to be rebooted."""

    cluster: Cluster
    node: Node
    problems: Mapping[str, str]  #: why a part of ``corosync.ready_facts`` could not be read

    @property
    def minion(self) -> str:
        return self.cluster.layout.nodes[self.node.name].minion

    def _found(
        self, subject: str, code: str, case: str = "", words: dict | None = None, **data: Any
    ) -> Check:
        words = {"minion": self.minion} | (words or {})
        item = found(code, case, words=words, node=self.node.name, **data)
        return Check(subject, item["text"], item)

    def _unread(self, subject: str, part: str) -> Check:
        """What could not be read is no good news."""
        error = self.problems.get(part, "not reported")
        return self._found(subject, "reboot-unread", part=subject, error=error)
