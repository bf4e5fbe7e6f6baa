"""A reinstalled node's request to the master, from highstate, to be joined to its cluster again."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from pve_corosync import commands
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.render.state_comments import wrap_comment
from pve_corosync.report import Report

#: seconds after which an unanswered request is sent again.
RESEND_S = 15.0
#: seconds for the master's first response: its reactor starts a runner, which looks up the pillar.
RESPONSE_TIMEOUT_S = 60
CHECK_REACTOR = "is its reactor configured (master.md in the manual)?"
#: the results in the master's response that mean a successful rebuild.
SUCCESSES = ("rebuilt", "already")


@dataclass(frozen=True)
class RebuildOutcome:
    """The outcome of a request for a rebuild, from which the state builds its result."""

    comment: str = ""
    changes: dict = field(default_factory=dict)  #: empty unless the node has joined, or would join
    is_complete: bool = False  #: the node has joined, and no work of the master has failed or is pending


def request_rebuild(
    functions: Mapping[str, Callable], report: Report, timeout: float, test: bool
) -> RebuildOutcome:
    """Ask the master to join this node if it is freshly installed, and wait until the master has finished.

    The outcome's comment includes the master's report and warnings, because the state's output may be all
    that the operator sees.

    :param functions: Salt's ``__salt__``.
    :param report: The report of ``corosync.apply`` on this node.
    :param timeout: Seconds to wait for the join; with 0, no request is sent.
    """
    not_member = next((item for item in report["findings"] if item["code"] == "alone-not-member"), None)
    if not_member is None or not timeout:
        return RebuildOutcome()
    cluster = report["cluster"]
    node = not_member["data"]["node"]
    tag = f"corosync/{cluster}/rebuild/{node}"
    changes = {"rebuild": {"old": "in no cluster", "new": f"member of {cluster}"}}
    if test:
        text = f"{node} is freshly installed; the master would be asked by the event {tag}"
        return RebuildOutcome(wrap_comment(text), changes)
    sent_at = time.time()
    earlier = functions["corosync.rebuild_heard"](max(0.0, sent_at - timeout))
    # The master may have begun a rebuild for an earlier, interrupted highstate. Then accept its responses
    # since that time as responses to this request, instead of ignoring them as too old.
    if earlier and earlier["result"] == "begun":
        sent_at = earlier["time"]

    def send_request() -> bool:
        data = {"node": node, "cluster": cluster, "nonce": functions["corosync.ask_rebuild"](node)}
        return functions["event.send"](tag, data)

    if not send_request():
        text = f"{node} is freshly installed, and there is no master to bring it back"
        return RebuildOutcome(wrap_comment(text))
    has_joined, response = _wait_for_master(functions, node, sent_at, timeout, send_request)
    result = response["result"] if response else ""
    # If the node has joined although the master never responded, an operator has rebuilt it.
    is_complete = has_joined and result in ("", *SUCCESSES)
    if is_complete:
        outcome = f"{node} has joined"
    elif result not in ("", "begun"):
        outcome = f"it says: {result}"
    elif has_joined:
        outcome = format_message("rebuild-request/unfinished", node=node, seconds=timeout)
    elif result or timeout <= RESPONSE_TIMEOUT_S:
        outcome = f"{node} did not join within {timeout:g} s: {CHECK_REACTOR}"
        outcome += " salt-run corosync.journal shows what it did"
    else:
        outcome = f"nothing answered within {RESPONSE_TIMEOUT_S} s: {CHECK_REACTOR}"
    lines = [wrap_comment(f"the master was asked by the event {tag}, and {outcome}")]
    if response and response["text"]:
        lines.append(response["text"])
    elif has_joined and not is_complete:
        lines += [format_message("rebuild-request/resume"), f"  {commands.command('rebuild', node)}"]
    return RebuildOutcome("\n".join(lines), changes if has_joined else {}, is_complete)


def _wait_for_master(
    functions: Mapping[str, Callable], name: str, sent_at: float, timeout: float, resend: Callable[[], bool]
) -> tuple[bool, dict | None]:
    """Wait until the master has finished; return whether this node is a member, and the last response.

    Quorum alone is not enough: the node first has it while ``pvecm add`` is still working on its keys.

    The wait also ends after ``timeout`` seconds. While the master has not responded at all, it ends after
    :data:`RESPONSE_TIMEOUT_S`, or as soon as the node has quorum and can write.

    :param resend: repeats the request while there is no response, because a flood of events can drop one.
    """
    started = last_sent = time.monotonic()
    while True:
        response = functions["corosync.rebuild_heard"](sent_at)
        node = Node(name, functions["corosync.facts"]())
        has_joined = node.quorate and node.writable
        elapsed = time.monotonic() - started
        if not response:
            is_over = has_joined or elapsed >= RESPONSE_TIMEOUT_S
        elif response["result"] in SUCCESSES:
            is_over = has_joined
        else:
            is_over = response["result"] != "begun"
        if is_over or elapsed >= timeout:
            return has_joined, response
        if not response and time.monotonic() - last_sent >= RESEND_S:
            last_sent = time.monotonic()
            resend()
        time.sleep(2.0)
