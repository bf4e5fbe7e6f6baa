"""The phase that reloads the Proxmox VE services which cache the nodes' addresses."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.messages import format_message
from pve_corosync.results import Result
from pve_corosync.rules.pillar_match import check_cluster
from pve_corosync.run.phase import Phase, phase


def refresh_services(run: Phase, nodes: list[str], always: bool = False) -> tuple[dict, dict]:
    """Reload the services on some nodes; return ``({node: result}, {node: error})``.

    :param always: Whether to reload even on a node whose address has not changed since the last reload.
    """
    if not nodes:
        return {}, {}
    call = {"always": always}
    wait = run.settings["services_timeout"]
    good, bad = run.do(format_message("reload-services"), nodes, "corosync.refresh_services", call, wait)
    if not any(row["done"] for row in good.values()):
        run.mark_unchanged()
    return good, bad


@phase
def reload_services(run: Phase, always: bool = False, reloaded: Collection[str] = ()) -> Result:
    """Reload the services that cache addresses, on every node that needs it.

    A replication that hangs also holds on to an old address, so this phase ends it. That is done here because
    masterless runs and rollbacks run this phase too.

    :param always: Whether to reload even on a node whose address has not changed since the last reload.
    :param reloaded: Nodes to leave out, because they have just reloaded their services for a new certificate.
    """
    observed = run.gather()[0]
    if run.refused(check_cluster(run.request.view(observed))):
        return "refused"
    run.skip_unmounted(observed)
    good, bad = refresh_services(run, [name for name in run.request.nodes if name not in reloaded], always)
    run.free_replication(observed)
    run.report["services"] = {node: row["done"] for node, row in good.items()}
    done = {node: row["done"] for node, row in sorted(good.items()) if row["done"]}
    if bad:
        return run.ends("failed", format_message("reload-services/failed", nodes=sorted(bad)))
    if not done:
        return run.ends("already", format_message("reload-services/already"))
    gone: set[str] = set()
    for row in done.values():
        gone.update(row["tasks"]["gone"])
    key = "reload-services/gone" if gone else "reload-services/done"
    return run.ends("done", format_message(key, nodes=done, tasks=sorted(gone)))
