"""What highstate asks the other nodes: where the node names belong, and whether its address has arrived."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.findings import Finding
from pve_corosync.highstate import enforced_layout
from pve_corosync.masterless.backend import LocalBackend, Sight
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.rules.nodes import in_clear
from pve_corosync.rules.pillar_match import check_name_addresses
from pve_corosync.run.publication import publish_addresses
from pve_corosync.run.run import Run


class _StateBackend(LocalBackend):
    """The backend of a state that is no run of its own, and so has no journal."""

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        pass


def confirm_request(
    request: NodeRequest, functions: Mapping[str, Callable]
) -> tuple[NodeRequest, list[Finding]]:
    """Ask all nodes; return the request with the layout to enforce, and the findings on moving the names.

    This node's own layout record is outdated if it has missed a run, so the records of the other members are
    read too. A state that names a layout needs no record.

    :param functions: Salt's ``__salt__``.
    """
    for pause in enforced_layout.ASK_AFTER_S:
        time.sleep(pause)
        observed = Sight(request, functions).gather()[0]
        unread = [] if request.named_layout else enforced_layout.check_members_answered(request, observed)
        if not unread:
            break
    if problems := unread or enforced_layout.check_record(request, observed):
        return request, problems
    if request.named_layout:
        config = rebase_config(request.config, observed)
        request = replace(request, config=config, layout=config.get_layout(request.named_layout))
    else:
        request = enforced_layout.select_enforced_layout(request, observed)[0]
    cluster = request.view(observed)
    return request, [*check_name_addresses(cluster), *in_clear(cluster)]


def publish_own_address(
    request: NodeRequest, functions: Mapping[str, Callable], failures: tuple[type[Exception], ...]
) -> list[Finding]:
    """Publish this node's address, and return the errors if it does not reach every online node.

    :param functions: Salt's ``__salt__``. :param failures: what those raise on purpose.
    """
    backend = _StateBackend(request, functions, failures, jid="names")
    return publish_addresses(Run(request, backend), backend.gather()[0], [request.node_name])
