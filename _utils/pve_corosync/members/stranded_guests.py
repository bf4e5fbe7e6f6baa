"""What to do about the guests of a node that is off. Pure.

HA fences an offline node, and moves the configuration files of its services by itself. If somebody has
already moved such a file, every round of the HA manager aborts, for the whole cluster (pve-ha-manager,
``next_state_recovery`` in ``Manager.pm``).
"""

from __future__ import annotations

import shlex

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_loss import DiskLoss, supersedes
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.cluster.guest_inventory import GuestRecord
from pve_corosync.cluster.ha_placement import format_request, predict_moves
from pve_corosync.messages import format_message
from pve_corosync.tools.guests import PROGRAMS
from pve_corosync.verification.guest_disks import format_recovery, list_words


def advise_on_guest(
    survey: GuestSurvey,
    cluster: Cluster,
    vmid: str,
    test: bool,
    loss: DiskLoss | None = None,
    may_move: bool = True,
) -> str:
    """Return advice on how to get a guest from an offline node onto a running node.

    The first line is a sentence, and the indented lines below it are commands.

    :param test: Whether the run is a preview, which has not ended the guest's cut-off replications.
    :param may_move: Whether the caller has checked the copies of the guest's disks. If not, the advice is to
        run ``corosync.recover``, which checks them, instead of moving the configuration by hand.
    """
    guest = survey.inventory["guests"].get(vmid)
    lines = []
    if guest and (targets := list_ha_targets(survey, cluster, vmid, loss)):
        text = format_message("stranded/ha", guest=vmid, targets=targets)
        if loss and loss.held:
            text = format_message("stranded/age", text=text, **list_words(loss))
        if guest["disks"] and test:
            text = format_message("stranded/receives", text=text)
            lines.append(commands.salt(map(cluster.get_minion, targets), f"pvesr.end_receives {vmid}"))
    elif not (guest and may_move):
        text = format_message("stranded/recover", guest=vmid)
        lines.append(format_recovery(vmid, None))
    elif guest["ha"] and guest["ha"]["requested"] != "ignored" and survey.inventory["is_disarmed"]:
        text = format_message("stranded/disarmed")
        lines.append(commands.salt([cluster.get_minion(min(cluster.with_quorum))], "ha_manager.arm"))
    elif loss:
        text = format_message("stranded/copy", **list_words(loss))
        lines = _plan_move(vmid, guest, loss.holder)
    else:
        text = format_message("stranded/shared")
        lines = _plan_move(vmid, guest, None)
    return "\n  ".join([text, *lines])


def list_ha_targets(
    survey: GuestSurvey, cluster: Cluster, vmid: str, loss: DiskLoss | None = None
) -> list[str]:
    """Return the nodes on which HA may recover a guest by itself.

    The list is empty if HA will not recover the guest, or might choose a node that lacks the best copy of its
    disks.
    """
    guest = survey.inventory["guests"][vmid]
    service = guest["ha"]
    if not service or survey.inventory["is_disarmed"]:
        return []
    if service["requested"] in ("ignored", "disabled") or service["state"] in ("freeze", "error"):
        return []
    kept_free = survey.inventory.get("in_maintenance") or ()
    if service["state"] == "stopped" and guest["node"] in kept_free:
        return []
    online = [name for name, node in cluster.answered.items() if node.runs and name not in kept_free]
    targets = [move.target for move in predict_moves(survey, cluster, vmid, guest["node"], online)]
    for name in targets:
        if loss and name != loss.holder and not supersedes(loss.copies.get(name, {}), loss.held):
            return []
        if not loss and guest["disks"] and not survey.is_in_job(vmid, name):
            return []
    return targets


def _plan_move(vmid: str, guest: GuestRecord, holder: str | None) -> list[str]:
    """Return the shell lines that move a guest's configuration by hand, and start the guest.

    If HA manages the guest, the lines first wait until the HA manager has dropped the service, and restore
    the requested state at the end. The manager's next round may be minutes away.

    :param holder: The node that has the copy of the disks, or None for the node on which the lines are typed.
    """
    service = guest["ha"]
    steps = []
    if holder:
        steps.append(f"salt-call --local pvesr.end_receives {vmid}")
    if service:
        ignore = format_request(service, "ignored")
        # The request ``ignored`` makes HA drop the service before its file moves. In the state ``error``, HA
        # refuses that until it has carried out a request ``disabled``. So request ``disabled`` first, and
        # retry ``ignored`` until HA accepts it.
        if service["state"] == "error":
            steps.append(format_request(service, "disabled"))
            ignore = f"until {ignore}; do sleep 10; done"
        is_managed = shlex.join(["grep", "-qw", service["name"], "/etc/pve/ha/manager_status"])
        steps += [ignore, f"while {is_managed}; do sleep 2; done"]
    places = (shlex.quote(guest["node"]), shlex.quote(holder) if holder else "$(hostname)")
    steps.append("mv " + " ".join(f"/etc/pve/nodes/{node}/{guest['folder']}/{vmid}.conf" for node in places))
    chain = [f"{step} &&" for step in steps]
    # Restore the HA state even if ``mv`` fails, as it does if HA has moved the file first.
    if service and service["requested"] != "ignored":
        return [*chain[:-1], steps[-1], format_request(service, service["requested"])]
    return [*chain, f"{PROGRAMS[guest['folder']]} start {vmid}"]
