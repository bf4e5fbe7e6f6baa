"""
``corosync.status``, ``failover``, ``failback``, ``plan`` and ``apply`` over salt-ssh, without the minions.

salt-ssh compiles the pillar on the master and gives a node none of it. These wrappers run on the master and
bring its key ``corosync`` along as an argument, and have the node name commands for salt-ssh. Needs this
project installed on the master as a Salt extension; see master.md in the manual.

.. versionadded:: 0.2.0
"""

import json
from typing import TYPE_CHECKING, Any

import salt.client.ssh
import salt.roster
from pve_corosync.pillar import reader

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __context__, __opts__, __pillar__, __salt__


#: what a node says that got the modules without the package that they import: Salt 3006 packs it if it is
#: told to.
NO_PACKAGE = ("No module named 'pve_corosync'", "is not available")
NOT_SENT = "salt-ssh did not send pve-corosync to the node."
ADD_SETTING = "On Salt 3006, add this line to the master's configuration:\n  thin_extra_mods: pve_corosync"
SEND_AGAIN = "Send the code again:\n  salt-ssh -t {id} corosync.status"


def status(skip: Any = None) -> dict:
    """
    Show the status of a node and its view of the other nodes, using the master's pillar.

    skip
        Nodes to skip, separated by commas.

    CLI Example:

    .. code-block:: bash

        salt-ssh 'pve*' corosync.status
    """
    return _asked("status", skip=skip)


def failover(layout: Any = None, **more: Any) -> dict:
    """
    Fail over from the nodes, over SSH and with the master's pillar.

    Target all nodes at once. Each node then changes its own file and its own names.

    layout
        The layout that ``corosync.status`` names. By default, each node chooses by its own view.

    The other arguments, such as ``test``, ``skip`` and ``force``, are those of the execution module:
    ``salt-call --local sys.doc corosync.failover``.

    CLI Example:

    .. code-block:: bash

        salt-ssh -L pve1,pve2 corosync.failover degraded
    """
    return _asked("failover", layout=layout, **more)


def failback(layout: Any = None, **more: Any) -> dict:
    """
    Fail back to the pillar's layout from the nodes, over SSH and with the master's pillar.

    layout
        The name of a layout. Default: ``corosync:layout`` in the pillar.

    The other arguments, such as ``test``, ``skip`` and ``force``, are those of the execution module:
    ``salt-call --local sys.doc corosync.failback``.

    CLI Example:

    .. code-block:: bash

        salt-ssh -L pve1,pve2 corosync.failback
    """
    return _asked("failback", layout=layout, **more)


def plan(layout: Any = None, degraded: Any = False, skip: Any = None, force: Any = None) -> dict:
    """
    Show what ``corosync.apply`` would do from a node, over SSH. Nothing is changed.

    layout
        The name of a layout. Default: as for ``corosync.apply``.

    degraded
        Plan the node's share of a failover. Use it if the node has no quorum, or other nodes are cut off.

    skip
        Nodes to skip, separated by commas.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    CLI Example:

    .. code-block:: bash

        salt-ssh pve1 corosync.plan degraded
    """
    return _asked("plan", layout=layout, degraded=degraded, skip=skip, force=force)


def apply(layout: Any = None, **more: Any) -> dict:
    """
    Change the Corosync links to a layout from a node, over SSH and with the master's pillar.

    layout
        The name of a layout. Default: ``corosync:layout`` in the pillar, or that of a failover while it
        lasts. With ``degraded``, the default is the layout that ``corosync.status`` names.

    The other arguments, such as ``test``, ``degraded``, ``skip`` and ``force``, are those of the
    execution module: ``salt-call --local sys.doc corosync.apply``.

    CLI Example:

    .. code-block:: bash

        salt-ssh pve1 corosync.apply
    """
    return _asked("apply", layout=layout, **more)


def _asked(function: str, **given: Any) -> dict:
    """Call a function of the execution module on the node, and return what ``salt-call`` printed there."""
    given = {key: value for key, value in given.items() if value is not None and not key.startswith("__")}
    if (pillar := reader.plain(__pillar__.get("corosync"))) is not None:
        given["pillar"] = pillar
    words = [f"{key}={json.dumps(value)}" for key, value in given.items()]
    opts = __salt__.minion_opts
    door = {**(opts.get("pve_corosync") or {}), "over_ssh": True}
    if function not in ("status", "plan"):
        door["ssh_targets"] = _list_targets()
    single = salt.client.ssh.Single(
        __opts__,
        [f"corosync.{function}", *words],
        mods=__salt__.mods,
        fsclient=__context__["fileclient"],
        minion_opts={**opts, "pve_corosync": door},
        **__salt__.kwargs,
    )
    stdout, stderr, retcode = single.cmd_block()
    try:
        answer = json.loads(stdout)["local"]
    except (ValueError, KeyError, TypeError):
        lines = (stderr or stdout or "").strip().splitlines() or ["the node gave no answer"]
        answer = {"return": lines[-1].strip(), "retcode": retcode or 1}
    __context__["retcode"] = answer.get("retcode") or 0
    if isinstance(answer["return"], str) and any(words in answer["return"] for words in NO_PACKAGE):
        answer["return"] += "\n" + _explain_missing_code()
    return {"local": answer}


def _list_targets() -> list[str]:
    """Return the minion ids that the command line addresses, as ``salt.client.ssh.SSH`` finds them."""
    opts = __context__["master_opts"]
    roster = salt.roster.Roster(opts, opts.get("roster", "flat"))
    return list(roster.targets(opts["tgt"], opts.get("selected_target_option") or "glob"))


def _explain_missing_code() -> str:
    """Return what to do about a node that lacks the code; a setting that the master has is not asked for."""
    has_setting = "pve_corosync" in (__opts__.get("thin_extra_mods") or "")
    lines = [NOT_SENT, SEND_AGAIN] if has_setting else [NOT_SENT, ADD_SETTING, SEND_AGAIN]
    return "\n".join(lines).format(id=__opts__["id"])
