"""The local minion: its Salt functions, its pillar, and the requests built from that pillar."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters import salt_pillar
from pve_corosync.findings import Finding
from pve_corosync.masterless import node_request


@dataclass(frozen=True)
class LocalMinion:
    """The Salt globals of the current call: ``__salt__``, ``__opts__``, ``__grains__`` and ``__pillar__``."""

    functions: Mapping[str, Callable]
    opts: dict
    grains: dict
    pillar: dict

    def load_pillar(self, override: Any = None) -> tuple[Any, list[Finding]]:
        """Return the pillar ``corosync``, and warnings if the last good copy replaces the current pillar.

        :param override: Pillar data from the caller. Unless it is invalid, it replaces the minion's pillar.
        """
        own = self.pillar if override is None else {}
        return salt_pillar.of_node(self.opts, self.grains, own, shell.pillar(own, override))

    def build_request(
        self, pillar: dict | None, host: str, layout: str | None = None, **options: Any
    ) -> node_request.NodeRequest:
        """Validate the pillar and the arguments of a call on this node, and return its request.

        :param host: This node's name in corosync.conf, or else its host name.
        :param options: Further arguments of :func:`.node_request.build_node_request`, such as ``skip``.
        """
        minion = self.opts.get("id")
        options |= {"over_ssh": shell.over_ssh(), "read_facts": lambda: self.functions["corosync.facts"]()}
        return node_request.build_node_request(pillar, minion, host, layout, **options)

    def explain_refusal(self, findings: list[Finding]) -> list[Finding]:
        """Return the findings of a refused request, preceded by an error for each broken pillar file."""
        return salt_pillar.broken(self.opts, self.grains, self.pillar, findings)
