"""The report that every command returns, from the run that fills it to the screen that shows it.

A report is a plain dict, because Salt transmits it. Its keys are public: add new ones, and never rename one.
Every key is optional, as it depends on the command and on the release that wrote the report.

mypy checks the keys of subscripts and of ``get``, but not of ``in``. Test for a key with ``get``.
"""

from __future__ import annotations

from typing import Any, TypedDict, cast

from pve_corosync.findings import VERDICTS, Finding, ordered, reason
from pve_corosync.results import Result

#: the rows of a table that has no type of its own.
Rows = list[dict[str, Any]]


class BaseVerdict(TypedDict, total=False):
    """The state of a cluster in one sentence, and the command to run."""

    kind: str
    ok: bool  #: False if the operator must act
    text: str
    command: str
    also: list[str]  #: further notes; a line that begins with two spaces is a command
    on: list[str]  #: the nodes on whose consoles to run the command


class Verdict(BaseVerdict, total=False):
    """The diagnosis of one cluster."""

    next: dict[str, Any]  #: the forecast of the next outage, while there is quorum
    #: if ``command`` is a failover: the ``pillar=`` argument with which ``orch.failover`` does the same
    failover: dict[str, Any]
    after_repair: list[str]  #: the networks that must be repaired before the command is run


class DoneRow(TypedDict, total=False):
    """One executed step or other action of a run."""

    number: int | str
    text: str
    ok: bool
    seconds: float
    nodes: dict[str, str]  #: ``{node: "ok" or the error}``
    changed: bool  #: False if the action only checked something
    #: for a step that completed after its timeout: ``{node: "ok" or the error}`` at the timeout
    late: dict[str, str]


class PhaseRow(TypedDict):
    """The result of one phase of a failover."""

    phase: str
    result: Result
    summary: str
    seconds: float | None
    retcode: int
    changed: list[str]  #: the texts of the actions that changed something


class _ChecklistItem(TypedDict):
    item: str
    ok: bool
    seen: str
    expected: str


class ChecklistItem(_ChecklistItem, total=False):
    """One check of the exit checklist."""

    unasked: list[str]  #: the nodes that did not respond; set only if the check fails for that alone
    unknown: bool  #: True if the check could not be made; ``seen`` has the reason
    where: list[str]  #: the nodes on which the check fails; for a link, its ends


class HaAction(TypedDict, total=False):
    """The effect of a run on HA."""

    action: str
    text: str


class Confirmation(TypedDict):
    """The rollback that follows unless the operator confirms the run."""

    seconds: float
    layout: str
    #: the rollback's target as text: the layout's name. If the pillar has other links or settings under
    #: that name, the text says instead that the layout's previous links return.
    target: str
    command: str


class Tested(TypedDict):
    """What a rehearsal that passed has tested."""

    ports: list[str]  #: the links' UDP ports, each as a text such as ``5407 on lan``
    files: int  #: the number of configuration files that Corosync checked
    ssh: list[str]  #: the networks on which SSH between the nodes was tested


class Changes(TypedDict, total=False):
    """The changes of the phases after the links."""

    hosts: list[str]  #: the nodes whose /etc/hosts changes
    published: list[str]  #: the nodes that publish their new address
    diffs: dict[str, str]  #: ``{node: diff of /etc/hosts}``
    datacenter: str  #: the diff of datacenter.cfg
    firewall: dict[str, str]  #: ``{node: diff of cluster.fw}``
    later: dict[str, str]  #: in a dry run: ``{phase after the link change: text on what it would do}``


class WatchStatus(TypedDict, total=False):
    """The status of a cluster's watch."""

    #: ``off`` (not in the pillar), ``silent`` (shows no sign of running), ``paused``, ``reports`` (automatic
    #: failover is off, or has reached its daily limit), ``armed``, or ``blocked`` (on, but an obstacle keeps
    #: it from acting)
    state: str
    armed: bool
    text: str
    last_check: str  #: the last decision as text, with its age
    policy: dict[str, Any] | None  #: the watch's settings; None if the pillar has no watch
    paused_s: float
    failovers: int  #: the number of the watch's failovers in the last 24 hours
    last: dict[str, Any] | None  #: the watch's own last failover or failback
    #: ``{"code", "text", "remedy", "time"}`` of the last decision that the watch has sent as a Salt event
    said: dict[str, Any] | None
    goal: dict[str, Any] | None


class Protection(TypedDict):
    """How well a cluster is protected against the failure of Corosync's network."""

    #: who reacts to the failure: the operator (``manual``), the ``watch``, or Corosync, which switches to
    #: another link when one is down (``second-link``) or also when it loses packets (``lossy-links``)
    level: str
    #: for how many seconds writes usually stop if Corosync's network goes down; None if the operator must act
    cut_s: int | None
    #: which of ``link`` (a second link), ``leave_lossy_links`` and ``watch`` a cluster with HA lacks
    missing: list[str]
    text: str


class ClusterRow(BaseVerdict, total=False):
    """One cluster of the fleet, with its verdict."""

    cluster: str
    answers: int  #: the number of nodes that responded
    nodes: int
    quorate: int
    votes: str
    dead: list[int]  #: the numbers of the links that are down
    in_force: list[str]
    wanted: str | None
    planned: dict[str, Any] | None
    drift: bool | None  #: whether the config files differ from each other or from the running config
    since: float | None
    watch: WatchStatus | None  #: None if unknown
    next: dict[str, Any] | None
    failover: dict[str, Any] | None
    advice: list[str]  #: the codes of recommendations


class PastRun(TypedDict, total=False):
    """The summary of a run's journal."""

    does: str  #: the runner function that repeats the run; ``apply`` for a run to a layout
    node: str | None
    jid: str
    cluster: str
    layout: str
    by: str  #: who started the run; "" if the journal lacks that, as in earlier releases
    command: str  #: the command line of the run; "" if the journal lacks it
    until: float | None  #: for a planned failover: when the maintenance is expected to end
    result: Result
    seconds: float | None
    begun: str  #: the run's start in local time, as text
    begun_at: float
    ended_at: float | None
    codes: list[str]
    summary: str
    error: str  #: the first error of the first phase that has failed; "" if none has
    phases: Rows
    notes: Rows  #: all lines of the run's journal, if requested
    yields_to_outage: bool  #: set while the run holds the lock, if a failover may take the lock from it


class Report(TypedDict, total=False):
    """The report of a command. :func:`normalize_report` puts the keys of a run in this order."""

    cluster: str
    layout: str
    jid: str
    skip: list[str]
    force: list[str]
    do: str  #: the name of the Salt function
    phase: str
    node: str
    result: Result
    retcode: int
    summary: str
    findings: list[Finding]
    done: list[DoneRow]
    seconds: dict[str, float]
    next: list[str]  #: the operator's next steps
    state: Rows  #: the final state of the nodes
    matrix: dict[str, Any]  #: the state of each link between two nodes
    checklist: list[ChecklistItem]
    ha: HaAction

    # the keys that describe a plan of link changes
    path: str
    backup_links: list[int]  #: the numbers of the backup links that a run on a node has left in place
    complete: bool
    expected_loss_s: float
    from_version: int | None
    to_version: int | None
    partitions: list[list[str]]
    #: the steps of the plan. In the report of a check of the watch, it is instead a dict with ``retcode`` and
    #: ``report`` (a text) of the link change under ``links``. If that has succeeded, the key ``way`` has the
    #: same for the whole run.
    steps: Rows
    diffs: dict[str, str]

    # the keys of a run that changes the links to a layout
    #: ``first`` has two unrelated uses: in a run that has planned again after a failure, the ``summary`` and
    #: ``findings`` of the first attempt; in ``corosync.ready``, the nodes that may be rebooted now, in the
    #: recommended order
    first: Report | list[str]
    before: list[Finding]  #: findings on the state before the run
    left: int  #: the number of unfinished steps; set only if the run has stopped after quorum returned
    #: ``layout``, ``summary``, ``findings``, ``done``, ``steps``, ``path`` and ``result`` of the rollback
    back: dict[str, Any]
    confirm: Confirmation
    rings: list[str]
    without_quorum: dict[str, float]
    #: set if highstate keeps the cluster on a failover's ``layout``: who failed over (``by``), ``since`` when
    #: and ``why``, and the failback ``command``, among other keys
    away: dict[str, Any] | None
    joined: list[str]

    # the keys of the phases after the link change (names, certificates and so on), and of corosync.probe
    primary: dict[str, Any]
    changes: Changes
    services: dict[str, Any]
    certificates: dict[str, Any]
    #: ``{"new": nodes, "restored": nodes}``: the nodes whose certificate, and so its fingerprint, has changed
    fingerprints: dict[str, list[str]]
    jobs: Rows
    links: dict[Any, Any]
    ways: Rows  #: the tests of the links' ports, one row for each direction
    untested: list[str]
    layouts: list[str]  #: the rehearsed layouts
    tested: Tested

    # membership operations
    guests: int
    nodes: dict[str, Any]

    # the end of a run
    verdict: Verdict
    verdicts: dict[str, Verdict]  #: in the report of setup: ``{cluster: verdict}`` of the unhealthy clusters
    choice: str  #: why a failover that was given no layout chose this layout instead of the usual one
    phases: list[PhaseRow]
    failed: str  #: the name of the first phase that failed
    open: list[str]  #: the names of the phases that have yet to run
    again: str  #: the command that resumes the run
    #: the command that finishes an orchestration; for a fleet, the one that fails over all clusters in need
    command: str
    full: bool  #: whether the screen lists each passed check of the exit checklist in full
    outputter: str

    # corosync.status
    in_force: list[str]  #: the active layouts
    wanted: str
    #: fields of the layout record, if the cluster was failed over for maintenance whose expected end has not
    #: passed yet
    planned: dict[str, Any] | None
    observed: dict[str, Any]
    networks: dict[str, dict[str, str]]
    traffic: Rows  #: the links that Corosync sends on

    # corosync.status on a node
    corosync: str
    versions: dict[str, int | None]
    quorate: bool | None
    pve_writable: bool | None
    busy: dict[str, Any] | None
    problems: list[Any]

    # the watch
    watch: WatchStatus
    protection: Protection
    decision: dict[str, Any]
    times: dict[str, float]

    # the keys of commands that cover several clusters
    clusters: list[Any]  #: a :class:`ClusterRow` each; in ``corosync.many``, the result of each run
    needed: list[str]
    advised: list[str]
    unanswered: list[str]
    orchestration: str

    # past runs
    runs: list[PastRun]
    #: the runs of highstate and of consoles. They are not in ``runs``, because a program may assume that the
    #: first entry of ``runs`` is the run that it has just started on the master.
    node_runs: list[PastRun]
    silent: list[str]  #: the minions whose journals could not be read
    run: str
    file: str
    text: str

    # the keys of the report of corosync.about
    version: str
    salt: str
    code: str
    states: str | None
    manual: str | None
    alerts: str | None
    example: str | None
    reactors: str | None


class BriefReport(TypedDict, total=False):
    """The text of a report with its main keys, which ``brief=True`` returns to an orchestration."""

    cluster: str
    layout: str
    jid: str
    result: Result
    retcode: int
    phases: list[PhaseRow]
    open: list[str]
    steps: list[str]  #: the texts of the steps that change something
    diffs: dict[str, str]
    later: dict[str, str]
    end: list[str]  #: the last lines of the orchestration's output
    report: str


def normalize_report(report: Report) -> Report:
    """Return a copy without None values, and with the keys in the order that ``--out=json`` shows."""
    values = {**dict.fromkeys(Report.__annotations__), **report}  # a later release's keys come last
    return cast(Report, {key: value for key, value in values.items() if value is not None})


def add_failure_finding(report: Report) -> Report:
    """Return the report of a failed command with a finding for the failure; any other report unchanged.

    Some programs read only the findings, and would otherwise miss the failure. Nothing is added if the report
    has an error or a warning already, unless the verdict is of a kind that no other finding expresses
    (``VERDICTS``), such as a pillar that has changed since the last run.
    """
    if not report.get("retcode"):
        return report
    verdict = report.get("verdict") or {}
    findings = report.get("findings") or []
    if verdict.get("kind") not in VERDICTS and any(item["severity"] != "info" for item in findings):
        return report
    text = verdict.get("text") or report["summary"]
    finding = reason(verdict.get("kind", ""), text, verdict.get("command", ""))
    return report | {"findings": ordered([*findings, finding])}


def has_failed_midway(report: Report) -> bool:
    """Return whether a change has begun and then failed, or was refused with a backup link still in place."""
    result = report.get("result")
    return result == "failed" or (result == "refused" and bool(report.get("backup_links")))
