"""The phase that reloads the Proxmox VE services which keep an old address or certificate."""

from __future__ import annotations

from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.results import Result
from pve_corosync.rules.pillar_match import check_cluster
from pve_corosync.run.phase import Phase, phase
from pve_corosync.tools.salt_errors import is_owed_error

REFRESH = "corosync.refresh_services"


def refresh_services(run: Phase, nodes: list[str], always: bool = False) -> tuple[dict, dict]:
    """Reload the services on some nodes; return ``({node: result}, {node: error})``.

    :param always: As for :func:`reload_services`.
    """
    if not nodes:
        return {}, {}
    call = {"always": always}
    wait = run.settings["services_timeout"]
    good, bad = run.do(format_message("reload-services"), nodes, REFRESH, call, wait)
    if not any(row["done"] for row in good.values()):
        run.mark_unchanged()
    return good, bad


def is_reload_owed(findings: list[Finding]) -> bool:
    """Return whether a run's findings say that a node has put a reload off for apt or dpkg."""
    failures = (item["data"] for item in findings if item["data"].get("function") == REFRESH)
    return any(is_owed_error(row["error"]) for row in failures)


@phase
def reload_services(run: Phase, always: bool = False) -> Result:
    """Reload pve-firewall, and pveproxy for a new certificate, on every node that needs it.

    A replication that hangs also holds on to an old address, so this phase ends it. That is done here because
    masterless runs and rollbacks run this phase too.

    :param always: Whether to reload pvestatd, pvedaemon and pveproxy too, on every node, as the guide does.
    """
    observed = run.gather()[0]
    if run.refused(check_cluster(run.request.view(observed))):
        return "refused"
    run.skip_unmounted(observed)
    good, bad = refresh_services(run, run.request.nodes, always)
    run.free_replication(observed)
    run.report["services"] = {node: row["done"] for node, row in good.items()}
    done = {node: row["done"] for node, row in sorted(good.items()) if row["done"]}
    if bad:
        return run.ends("failed", format_message("reload-services/failed", nodes=sorted(bad)))
    if not done:
        return run.ends("already", format_message("reload-services/already"))
    services = {name for row in done.values() for name in _list_reloaded(row)}
    key = "reload-services/done" if services else "reload-services/none"
    return run.ends("done", format_message(key, services=sorted(services), nodes=done))


def _list_reloaded(done: dict) -> list[str]:
    return [name for name, row in done["services"].items() if row["done"] != "left alone"]
