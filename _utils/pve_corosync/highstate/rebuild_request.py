"""A reinstalled node's request to the master, from highstate, to be joined to its cluster again."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

from pve_corosync.cluster.node import Node
from pve_corosync.report import Report

#: seconds after which an unanswered request is sent again.
RESEND_S = 15.0
#: seconds for the master's first response: its reactor starts a runner, which looks up the pillar.
RESPONSE_TIMEOUT_S = 60
CHECK_REACTOR = "is its reactor configured (highstate.md in the manual)?"


def request_rebuild(
    functions: Mapping[str, Callable], report: Report, timeout: float, test: bool
) -> tuple[dict, str]:
    """Ask the master to join this node if it is freshly installed; return the state's changes and comment.

    :param functions: ``__salt__``.
    :param report: of ``corosync.apply`` on this node.
    :param timeout: seconds to wait for the join; with 0, no request is sent.
    """
    not_member = next((item for item in report["findings"] if item["code"] == "alone-not-member"), None)
    if not_member is None or not timeout:
        return {}, ""
    cluster = report["cluster"]
    node = not_member["data"]["node"]
    tag = f"corosync/{cluster}/rebuild/{node}"
    changes = {"rebuild": {"old": "in no cluster", "new": f"member of {cluster}"}}
    if test:
        return changes, f"{node} is freshly installed; the master would be asked by the event {tag}"
    sent_at = time.time()

    def send_request() -> bool:
        data = {"node": node, "cluster": cluster, "nonce": functions["corosync.ask_rebuild"](node)}
        return functions["event.send"](tag, data)

    if not send_request():
        return {}, f"{node} is freshly installed, and there is no master to bring it back"
    comment = f"the master was asked by the event {tag}"
    if error := _wait_for_join(functions, node, sent_at, timeout, send_request):
        return {}, f"{comment}, and {error}"
    return changes, f"{comment}, and {node} has joined"


def _wait_for_join(
    functions: Mapping[str, Callable], name: str, sent_at: float, timeout: float, resend: Callable[[], bool]
) -> str:
    """Wait until this node is a member and the master has finished with it; return the error, or "".

    Quorum alone is not enough: the node first has it while ``pvecm add`` is still working on its keys.

    :param resend: repeats the request while there is no response, because a flood of events can drop one.
    """
    started = last_sent = time.monotonic()
    has_joined = False
    while (elapsed := time.monotonic() - started) < timeout:
        node = Node(name, functions["corosync.facts"]())
        has_joined = node.quorate and node.writable
        response = functions["corosync.rebuild_heard"](sent_at)
        if has_joined and (not response or response["result"] != "begun"):
            return ""
        if response and response["result"] in ("failed", "refused"):
            return f"it says: {response['result']}\n{response['text']}"
        if not response and elapsed >= RESPONSE_TIMEOUT_S:
            return f"nothing answered within {RESPONSE_TIMEOUT_S} s: {CHECK_REACTOR}"
        if not response and time.monotonic() - last_sent >= RESEND_S:
            last_sent = time.monotonic()
            resend()
        time.sleep(2.0)
    if has_joined:
        return ""
    return (
        f"{name} did not join within {timeout:g} s: {CHECK_REACTOR}"
        " salt-run corosync.journal shows what it did"
    )
