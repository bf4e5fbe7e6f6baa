"""
Orchestrations: functions of the runner ``corosync``, as states of the master.

A state that calls a runner through ``salt.runner`` reports a change at each run, knows nothing of
``test=True``, and shows a failure as Python data. These states report what was done, show the plan and the
diffs in a test run and write nothing, and say a failure once, as the runner says it.

:depends: the runner ``corosync``, on the master; ``salt-run saltutil.sync_all`` brings both

.. code-block:: yaml

    links:
      corosync_run.phase:
        - function: apply
        - arguments: {layout: degraded}
        - orchestration: failover

.. versionadded:: 0.1.0
"""

import atexit
import contextlib
import difflib
import json
import logging
import os
import shlex
import sys
from typing import TYPE_CHECKING, Annotated

from pve_corosync.node.upgrade import renew

renew(globals())

import salt.config
import salt.loader
import salt.pillar
from pve_corosync import commands
from pve_corosync.adapters import salt_caller, terminal
from pve_corosync.adapters.salt_module import state
from pve_corosync.api.arguments import Data, Line, Name, one_of
from pve_corosync.plan import phases
from pve_corosync.render import state_comments, wrapping
from pve_corosync.report import BriefReport
from salt.exceptions import CommandExecutionError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __context__, __grains__, __opts__, __pillar__, __salt__

__virtualname__ = "corosync_run"

#: what the pillar of each orchestration may have.
COMMON = ("layout", "skip", "force", "cluster")
PILLAR = {
    "failover": (*COMMON, "strategy", "replication_timeout", "until", "why"),
    "nominal": (*COMMON, "strategy", "replication_timeout"),
    "restart": COMMON,
    "rebuild": ("node", "force", "cluster"),
    "add": ("node", "force", "cluster"),
    "remove": ("node", "force", "cluster"),
    "device": ("force", "cluster"),
    "reboot": ("nodes", "force", "maintenance", "cluster", "timeout"),
}
Orchestration = Annotated[str, one_of(*PILLAR)]
PhaseTitle = Annotated[str, one_of(*phases.PHASES.values())]
#: arguments of the runner that no pillar takes: who writes one there means it.
NO_KEYS = {"test", "confirm", "back"}
#: how alike a key and one of these are that are taken for the same, of 1: "skpi" and "skip".
NEAR = 0.75
#: functions that can tell what they would do; the checklist only asks.
DRY = "apply failover failback move_primary restart rebuild remove device reboot many".split()
ASKS = ("verify", "probe")
#: in ``__context__``: the report of a failover, what the runner keeps from one of its phases to the next, and
#: whether a test run has found something to do.
FAILOVER = "corosync_run.failover"
SHARED = "corosync_run.shared"
OPEN = "corosync_run.open"
#: in ``__context__``: the keys that the operator has put into the pillar.
GIVEN = "corosync_run.given"


def __virtual__() -> str | tuple[bool, str]:
    if "saltutil.runner" in __salt__:
        return __virtualname__
    return (False, "the execution module saltutil is not there")


@state
def phase(
    name: Name,
    function: Line,
    orchestration: Orchestration,
    arguments: Data | None = None,
    carries_out: PhaseTitle | None = None,
) -> dict:
    """
    Call a function of the ``corosync`` runner from an orchestration on the master.

    ``test=True`` shows the plan and the changes to each file, and changes nothing.

    name
        The ID of the state. It has no effect.

    function
        The name of the function, without ``corosync.``.

    orchestration
        ``failover``, ``nominal``, ``restart``, ``rebuild``, ``add``, ``remove``, ``device`` or
        ``reboot``. It determines which pillar keys are allowed, and which command the report suggests to
        resume.

    arguments
        The arguments of the function, as a mapping.

    carries_out
        For the functions ``failover`` and ``failback``: the one phase that this state runs. It is ``links``,
        ``primary network``, ``certificates``, ``services``, ``replication`` or ``exit checklist``. If a
        failed state keeps a phase from running, the later phases do not run either.

    .. code-block:: yaml

        links:
          corosync_run.phase:
            - function: apply
            - arguments: {layout: degraded}
            - orchestration: failover
    """
    given = arguments or {}
    if carries_out:
        ret = _carry_out(carries_out, function, orchestration, _of_pillar(orchestration) | given)
    elif __opts__["test"] and __context__.get(OPEN):
        return {"result": None, "comment": state_comments.NOT_PLANNED_YET}
    elif __opts__["test"] and function not in (*DRY, *ASKS):
        return {"comment": state_comments.NOT_CHECKED}
    else:
        ret = state_comments.build_function_result(_report(function, orchestration, given), function)
    if ret["result"] is None:
        __context__[OPEN] = True
    if ret["result"] is False:
        # Salt logs the comment of a failed state as an error (salt/state.py format_log), and a terminal
        # shows both
        logging.getLogger("salt.state").addFilter(lambda record: record.msg != ret["comment"])
    return ret


def _carry_out(title: str, function: str, orchestration: str, arguments: dict) -> dict:
    """Carry out one phase of a failover; in a test run the first state previews them all."""
    if title == phases.PHASES["apply"] or SHARED not in __context__:
        __context__[SHARED] = {}
        __context__[FAILOVER] = {}
    if blocked := _find_blocked_phase(title):
        return state_comments.build_skipped_result(blocked)
    if not (__opts__["test"] and __context__[FAILOVER]):
        titles = [chunk.get("carries_out") for chunk in globals().get("__lowstate__", ())]
        more = {
            "phase": title,
            "shared": __context__[SHARED],
            "has_last_phase": phases.PHASES["verify"] in titles,
        }
        report = _report(function, orchestration, arguments, **more)
        if not report.get("phases"):  # refused before it began
            return state_comments.build_function_result(report, title)
        __context__[FAILOVER] = report
    return state_comments.build_phase_result(__context__[FAILOVER], title)


def _find_blocked_phase(title: str) -> str:
    """Return an earlier phase whose state failed without carrying it out; "" if there is none.

    A phase that the operator left out, with ``exclude`` or ``unless``, has no failed state.
    """
    results = globals().get("__running__") or {}
    ours = {tag: row for tag, row in results.items() if tag.startswith(f"{__virtualname__}_|-")}
    failed = [tag.split("_|-")[1] for tag, row in ours.items() if row.get("result") is False]
    report: BriefReport = __context__[FAILOVER]
    begun = {row["phase"] for row in report.get("phases", ())}
    for number, earlier in enumerate(phases.PHASES.values(), 1):
        if earlier == title:
            break
        if earlier not in begun and f"{number} {earlier}" in failed:
            return earlier
    return ""


def _of_pillar(orchestration: str) -> dict:
    """Return what the pillar has of the arguments of a failover."""
    given = {}
    for key in PILLAR[orchestration]:
        value = __pillar__.get(key)
        if value or (key in commands.PLANNED and value is not None):  # an empty one is refused
            given[key] = value
    return given


def _report(function: str, orchestration: str, arguments: dict, **more: object) -> BriefReport:
    """Call a function of the runner, and return its report in short.

    :param more: for the runner's ``__run``.
    """
    given = salt_caller.restore_typed(__opts__, _given())
    test = bool(__opts__["test"])
    # a key of the operator's own is for states of his own; one that is nearly ours is a typing error
    ours = PILLAR[orchestration]
    others = set(given) - set(ours)
    near = {key for key in others if difflib.get_close_matches(str(key).lower(), ours, 1, NEAR)}
    if unknown := sorted(near | (others & NO_KEYS)):
        keys = ", ".join(map(repr, unknown))
        allowed = ", ".join(ours)
        text = f"orch.{orchestration} knows no pillar key {keys}; allowed: {allowed}. Nothing was done"
        return {"retcode": 1, "result": "refused", "report": state_comments.wrap_comment(text)}
    run = _run(orchestration, given, test)
    call = arguments | {"brief": True, "__run": run | more}
    if test and function in DRY:
        call["test"] = True
    if "fun" in __opts__:  # typed, and no process of the master's own
        terminal.exit_on_interrupt(run["command"])
    report = _called(function, call)
    if report["result"] == "interrupted":
        raise terminal.Interrupted(report["report"])
    _keep_last_word(report)
    return report


def _keep_last_word(report: BriefReport) -> None:
    """Have the last word of a phase stand last on the terminal, unless one before it has failed.

    Salt prints the comments and changes of all states, and its own summary behind them. So this is printed
    when the process of ``salt-run`` ends, in which the states have run; the options of the master's own
    process have no ``fun``. The state's comment then does not repeat it on the same screen.
    """
    if "fun" not in __opts__ or not report.get("end"):
        return
    if "corosync_run.last" not in __context__:
        __context__["corosync_run.last"] = {}
        atexit.register(_say_last, __context__["corosync_run.last"])
    last = __context__["corosync_run.last"]
    if not last.get("retcode"):
        last.update(retcode=report["retcode"], end=report["end"])
        is_final = report["retcode"] or report.get("phases")
        if is_final and terminal.has_one_screen(__opts__):
            report["report"] = wrapping.remove_paragraph(report.get("report", ""), report["end"])


def _say_last(last: dict) -> None:
    logging.disable()  # Salt 3008 warns behind everything of its own objects that it did not close
    with contextlib.suppress(OSError, ValueError):
        sys.stdout.flush()
        print("", *last["end"], sep="\n", file=sys.stderr, flush=True)


def _called(function: str, call: dict) -> BriefReport:
    """Return the short report of a function of the runner; of one that broke, what it said, in one line."""
    runners = salt.loader.runner(_master(), context={})
    name = f"corosync.{function}"
    try:
        if name not in runners:
            saltenv = [word for word in _list_environments() if word.startswith("saltenv=")]
            sync = shlex.join(["salt-run", commands.SYNC, *saltenv])
            raise CommandExecutionError(f"the master lacks the runner corosync\n  {sync}")
        return runners[name](**call)
    except CommandExecutionError as exc:
        return {"retcode": 1, "result": "failed", "report": state_comments.wrap_comment(str(exc))}


def _master() -> dict:
    """Return the options of the master.

    The loader is asked, and not ``saltutil.runner``: that gathers the grains of the master once more
    (``SyncClientMixin.mminion``), which takes 10 s where DNS is dead, and loads every runner that there is.
    What it does besides, events and the job cache, the orchestration has and the journal does.
    """
    # the environments of an orchestration's command line are not those of the nodes' pillars
    if "master_job_cache" in __opts__ and not _list_environments():
        return __opts__
    if "master_job_cache" in __opts__:
        configured = salt.config.master_config(__opts__["conf_file"])
        return dict(__opts__.items()) | {key: configured.get(key) for key in ("saltenv", "pillarenv")}
    return salt.config.master_config(os.path.join(os.path.dirname(__opts__["conf_file"]), "master"))


def _list_environments() -> list[str]:
    """Return ``saltenv=`` and ``pillarenv=`` as far as this orchestration's differ from Salt's defaults."""
    defaults = {"saltenv": "base", "pillarenv": None}
    return [
        f"{key}={__opts__[key]}" for key, value in defaults.items() if __opts__.get(key) not in (None, value)
    ]


def _run(orchestration: str, given: dict, test: bool) -> dict:
    """Return the name that all phases share in the journal, none in a test, and the command that does the
    rest."""
    own = f"orch.{orchestration}"
    typed = (globals().get("__low__") or {}).get("__sls__")
    # orch.… may be the user's own file: this one was started by its full name then
    name = typed if typed == f"corosync.{own}" else own
    command = shlex.join(["salt-run", "state.orchestrate", name, *_list_environments()])
    if given:
        pillar = json.loads(json.dumps(given, sort_keys=True, default=str))
        command += f" pillar={commands.quote_json(pillar)}"
    jid = globals().get("__orchestration_jid__")
    run = {"command": command, "user": salt_caller.find_user(__opts__, globals().get("__user__"))}
    return run | ({"jid": jid} if jid and not test else {})


def _given() -> dict:
    """Return what the operator put into this orchestration's pillar: what the master's own pillar lacks."""
    if GIVEN not in __context__:
        # with the pillar that is compiled already in it, the options would give the operator's keys again
        opts = {key: value for key, value in __opts__.items() if key != "pillar"}
        environments = {key: opts.get(key) for key in ("saltenv", "pillarenv")}
        compiled = salt.pillar.get_pillar(opts, dict(__grains__), opts["id"], **environments)
        own = compiled.compile_pillar()
        merged = dict(__pillar__)
        __context__[GIVEN] = {key: merged[key] for key in merged if key not in own and key != "_errors"}
    return __context__[GIVEN]
