"""
The layout of a cluster's links, and the files around it, as states.

:depends: the execution module ``corosync``

.. code-block:: yaml

    links:
      corosync.ring_layout:
        - layout: nominal      # default: the one that the pillar wants

.. versionadded:: 0.1.0
"""

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters.salt_module import state
from pve_corosync.api.arguments import Flag, Name, Path, Seconds, SomeNames
from pve_corosync.cluster.node import Node
from pve_corosync.render import states

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__, __salt__

__virtualname__ = "corosync"

#: seconds for a node to come back into its cluster: pvecm add takes 10 to 12, and an ssh key is made.
REBUILD_WAIT = 240
#: how long an unanswered question waits before it is asked again, in seconds.
ASK_AGAIN = 15.0
CHECK_REACTOR = "is its reactor configured (highstate.md in the manual)?"
#: seconds for the master to answer at all: its reactor starts a runner, which looks for the pillar.
ANSWER_WAIT = 60


def __virtual__() -> str | tuple[bool, str]:
    if "corosync.apply" in __salt__:
        return __virtualname__
    return (
        False,
        "the execution module corosync is not there: corosync is not installed, or nothing was synced",
    )


@state
def ring_layout(
    name: Name,
    layout: Name | None = None,
    degraded: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    wait: Seconds = 300,
    patience: Seconds = 30,
    rebuild: Seconds = REBUILD_WAIT,
    home: Flag = False,
) -> dict:
    """
    Ensure that the cluster's Corosync links and options match a layout.

    The first node to run this state makes the change for all nodes, through ``/etc/pve/corosync.conf``
    and without a restart. Each step is checked on every node. ``test=True`` shows the steps and the
    changes to each file. If this node can see by itself that nothing needs to change, it asks no other
    node. See highstate.md in the manual.

    Highstate does not undo a failover. To fail back, use ``corosync.failback``, ``orch.nominal`` or the
    watch with ``home: auto``. Changing ``corosync:layout`` in the pillar also ends a failover, and so
    does ``home`` or ``layout`` in this state. These two arguments do not end a failover planned with
    ``until``.

    name
        The ID of the state. It has no effect.

    layout
        The name of a layout. Default: the layout of the last failover, or else ``corosync:layout`` in the
        pillar.

    degraded
        Do this node's share of a failover if it has no quorum, or other nodes are cut off. By default,
        the state fails without quorum and changes nothing.

    skip
        Nodes to skip.

    force
        Error codes to override. rules.md in the manual lists them.

    wait
        Seconds to wait while another node makes the change. This node then reports no changes.

    patience
        With ``degraded``, seconds to wait for quorum after this node has added its link.

    rebuild
        Seconds that a reinstalled node waits for the master to join it to the cluster. The node sends the
        event ``corosync/<cluster>/rebuild/<node>``, which ``reactor/rebuild.sls`` handles, and gives up
        if the master does not respond within 60 s. With 0, no event is sent.

    home
        Fail back to the pillar's layout.

    .. code-block:: yaml

        links:
          corosync.ring_layout: []
    """
    how = {"degraded": degraded, "skip": skip, "force": force, "wait": wait, "patience": patience}
    how |= {"hold": not (layout and degraded), "home": home}  # a failover that is typed as a state stays, too
    known = {} if degraded or skip else __salt__["corosync.proved"](layout, hold=True, home=home)
    if known and not known["unproved"]:
        text = f"already active (config_version {known['version']})"
        return {"comment": "\n".join([*states.format_pinned_layout(known["away"]), text])}
    report = __salt__["corosync.apply"](layout, test=__opts__["test"], **how)
    if known and report["result"] == "already" and not __opts__["test"]:
        __salt__["corosync.keep_proof"](known["note"])
    joined, said = _rebuilt(report, rebuild)
    if joined and not __opts__["test"]:
        report = __salt__["corosync.apply"](layout, **how)
    comment = [
        states.wrap_comment(said),
        "" if joined and __opts__["test"] else states.format_comment(report),
    ]
    would = __opts__["test"] and (joined or report["result"] == "test")
    return {
        "changes": joined | _changes(report),
        "result": None if would else report["result"] in ("already", "reached"),
        "comment": "\n".join(filter(None, comment)),
    }


@state
def authkey_managed(name: Path = "/etc/corosync/authkey") -> dict:
    """
    Ensure that the cluster's key has mode 0400 and owner root:root. Its content is never changed or
    shown.

    name
        The path of the key. The state fails if the file is missing: a node gets it when it joins the
        cluster.

    .. code-block:: yaml

        /etc/corosync/authkey:
          corosync.authkey_managed: []
    """
    changes = __salt__["corosync.secure_authkey"](name, test=__opts__["test"])["changes"]
    if not changes:
        return {"comment": f"{name} is private already"}
    if __opts__["test"]:
        return {"changes": changes, "result": None, "comment": f"{name} would be made private"}
    return {"changes": changes, "comment": f"{name} was made private"}


def _rebuilt(report: dict, seconds: float) -> tuple[dict, str]:
    """
    Have the master bring this node back into its cluster, if it is freshly installed: ``(changes, text)``.
    """
    fresh = next((item for item in report["findings"] if item["code"] == "alone-not-member"), None)
    if fresh is None or not seconds:
        return {}, ""
    cluster = report["cluster"]
    node = fresh["data"]["node"]
    tag = f"corosync/{cluster}/rebuild/{node}"
    changes = {"rebuild": {"old": "in no cluster", "new": f"member of {cluster}"}}
    if __opts__["test"]:
        return changes, f"{node} is freshly installed; the master would be asked by the event {tag}"
    since = time.time()
    told = f"the master was asked by the event {tag}"

    def ask() -> bool:
        data = {"node": node, "cluster": cluster, "nonce": __salt__["corosync.ask_rebuild"](node)}
        return __salt__["event.send"](tag, data)

    if not ask():
        return {}, f"{node} is freshly installed, and there is no master to bring it back"
    why = _not_joined(node, since, seconds, ask)
    return ({}, f"{told}, and {why}") if why else (changes, f"{told}, and {node} has joined")


def _not_joined(node: str, since: float, seconds: float, ask: Callable) -> str:
    """Wait until this node is a member and the master's work on it has ended, and return why not; "" if so.

    A node is quorate for the first time while ``pvecm add`` is still at work on its keys.

    ask
        Asks the master again, as long as it has not answered: in a flood of events one is passed over.
    """
    begin = last = time.monotonic()
    joined = False
    while (passed := time.monotonic() - begin) < seconds:
        own = Node(node, __salt__["corosync.facts"]())
        joined = own.quorate and own.writable
        answer = __salt__["corosync.rebuild_heard"](since)
        if joined and (not answer or answer["result"] != "begun"):  # else the master is still at work here
            return ""
        if answer and answer["result"] in ("failed", "refused"):
            return f"it says: {answer['result']}\n{answer['text']}"
        if not answer and passed >= ANSWER_WAIT:
            return f"nothing answered within {ANSWER_WAIT} s: {CHECK_REACTOR}"
        if not answer and time.monotonic() - last >= ASK_AGAIN:
            last = time.monotonic()
            ask()
        time.sleep(2.0)
    if joined:
        return ""
    return (
        f"{node} did not join within {seconds:g} s: {CHECK_REACTOR}"
        " salt-run corosync.journal shows what it did"
    )


def _changes(report: dict) -> dict:
    """Return what changed, or would: the steps, and one diff for each file. After a run the diffs are of the
    files as they were read back, so that a step that failed and did write is among them."""
    diffs = dict(report.get("diffs") or {})
    if report["result"] == "test":
        steps = [step["text"] for step in report.get("steps") or ()]
    elif report["result"] in ("already", "refused") and not diffs:
        steps = []
    else:
        done = report.get("done") or ()
        steps = [row["text"] for row in done if row["ok"]]
        steps += [f"{row['text']} (failed)" for row in done if diffs and not row["ok"]]
    return {key: value for key, value in (("steps", steps), ("diff", diffs)) if value}
