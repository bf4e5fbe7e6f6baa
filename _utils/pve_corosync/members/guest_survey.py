"""Reading the guests of a cluster from one of its members."""

from __future__ import annotations

from pve_corosync.cluster.guest_inventory import SCHEMA, Inventory
from pve_corosync.members.procedure import WAIT, Procedure, Stopped


def read_guest_paths(run: Procedure, member: str) -> dict[str, str]:
    """Return ``{VMID: its file below /etc/pve/nodes}`` for the whole cluster."""
    paths = sorted(run.query_node(member, "pvecm.guests"))
    return {path.rpartition("/")[2].removesuffix(".conf"): path for path in paths}


def read_inventory(run: Procedure, *members: str, **selection: str) -> Inventory:
    """Return the inventory of the guests in ``/etc/pve``.

    :param members: Nodes that share one ``/etc/pve``. The first is asked first. The others are asked only if
        its answer is missing or invalid.
    :param selection: The arguments of ``pve_guests.describe``.
    :raises Stopped: No member gave a valid answer.
    """
    errors: dict[str, str] = {}
    for names in filter(None, (members[:1], members[1:])):
        answers, failures = run.ask(names, "pve_guests.describe", selection, WAIT, form=SCHEMA)
        if answers:
            return answers[min(answers)]
        errors |= failures
    raise Stopped("; ".join(f"{name}: {error}" for name, error in errors.items()))
