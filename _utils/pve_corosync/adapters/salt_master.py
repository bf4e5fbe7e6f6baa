"""What a Salt master offers to the files of the runner ``corosync``: client, event bus, keys, pillar, files.

The part of ``adapters`` that needs Salt's own code; only a runner imports it.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import logging
import os
import shlex
import sys
import time
from collections.abc import Callable, Mapping, MutableMapping
from pathlib import Path
from typing import Any, TypeVar

import salt.client
import salt.exceptions
import salt.fileserver
import salt.utils.event
import salt.utils.jid
import salt.utils.minions
import salt.utils.network
from pve_corosync import addresses, commands, render
from pve_corosync.adapters import master, notices, pillar_inputs, salt_caller, salt_pillar, terminal
from pve_corosync.adapters.salt_stored_returns import LocalJobCache
from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError, refuse_unknown
from pve_corosync.api.public_function import PublicFunction
from pve_corosync.findings import Finding, found, refusal
from pve_corosync.node import files as node_files
from pve_corosync.pillar import reader
from pve_corosync.render import state_comments
from pve_corosync.report import Report, add_failure_finding
from pve_corosync.tools import system
from salt.exceptions import (
    AuthenticationError,
    AuthorizationError,
    CommandExecutionError,
    SaltClientError,
    SaltException,
    SaltReqTimeoutError,
)
from salt.utils import hashutils

log = logging.getLogger(__name__)

AnyReport = TypeVar("AnyReport", bound=Mapping[str, Any])  #: a full report, or a brief one

#: the short names of this project's orchestrations; each file is one line that has the full one in it.
ORCHESTRATIONS = ("failover", "nominal", "restart", "rebuild", "add", "remove", "device", "reboot")


def of(runner: dict) -> master.Master:
    """Return what the master of a runner's file offers.

    :param runner: ``globals()`` of the file, in which Salt's loader has put ``__opts__``, ``__salt__`` and,
        for a job, ``__jid__`` and ``__user__``.
    """
    opts = runner["__opts__"]
    context = runner.get("__context__")
    orchestrated = (context or {}).get(master.ORCHESTRATED) or {}
    chooser = notices.Notices()

    def fire(data: dict, tag: str) -> None:
        with salt.utils.event.get_master_event(opts, opts["sock_dir"], listen=False) as bus:
            bus.fire_event(signed(opts, data, tag, chooser.compose(data, tag)), tag)

    def publish(*args: Any, **options: Any) -> dict[str, dict]:
        with contextlib.suppress(SaltClientError):  # journals and reports need no running master
            return built.publish(*args, **options)
        return {}

    def compile_pillar(minion: str) -> dict:
        inputs.collect([minion])
        return salt_pillar.compiled(
            opts, minion, inputs.get_grains(minion), **inputs.get_environments(minion)
        )

    built = master.Master(
        opts,
        client=Client(opts),
        bus=lambda: salt.utils.event.get_event("master", sock_dir=opts["sock_dir"], opts=opts, listen=True),
        accepted=lambda target, kind: _accepted(opts, target, kind),
        pillar=compile_pillar,
        fire=fire,
        jid=str(orchestrated.get("jid") or runner.get("__jid__") or salt.utils.jid.gen_jid(opts)),
        # whoever started this process, if that is a command of its own: one of many clusters is
        user=orchestrated.get("user") or salt_caller.find_user(opts, salt_caller.get_salt_user(runner)),
        command=orchestrated.get("command") or "",
        code=node_files.code(runner["__file__"]),
        saltenv=_find_saltenv(opts),
        new_jid=lambda: salt.utils.jid.gen_jid(opts),
        job_cache=LocalJobCache(opts),
        collect_inputs=lambda minions, one_is_enough=False: inputs.collect(minions, one_is_enough),
        without_grains=lambda minions: [minion for minion in minions if not inputs.get_grains(minion)],
        served=functools.partial(check_served, opts),
        reached=lambda minions: _reached(opts, minions),
        read_mines=functools.partial(salt_pillar.read_mines, opts),
        read_sent_digest=functools.partial(salt_pillar.read_sent_digest, opts),
    )
    read_grains = functools.partial(salt_pillar.read_grains, opts)
    read_request_time = functools.partial(salt_pillar.read_request_time, opts)
    inputs = pillar_inputs.PillarInputs(
        publish, read_grains, read_request_time, built.state_dir(), pillar_inputs.has_environments(opts)
    )
    return built


def signed(opts: dict, data: dict, tag: str, notice: str = "") -> dict:
    """Return the data of an event with a message for people, and the proof that this master wrote it.

    Any accepted minion can send any event, and one of a list of events looks like the master's own
    (``salt/daemons/masterapi.py``, ``_minion_event``). So ``states/reactor/webhook.sls`` sends nothing on
    without the proof, which takes the master's private key.

    :param notice: the sentence for a webhook (``adapters.notices``); "" if the event is for the bus only.
    """
    text = notice or data.get("text") or data.get("summary") or tag
    remedy = f" -> {data['remedy']}" if data.get("remedy") else ""
    data = data | {"message": f"{data.get('cluster') or '?'}: {text}{remedy}", "notify": bool(notice)}
    with contextlib.suppress(OSError, ValueError):  # the event itself matters more
        secret = hashutils.get_hash(os.path.join(opts["pki_dir"], "master.pem"), "sha256")
        data["proof"] = hashutils.hmac_compute(f"{tag} {data['message']}", secret)
    return data


def _accepted(opts: dict, target: str | list[str], kind: str) -> set[str]:
    """Return the minions of a target whose keys are accepted.

    Salt counts what a minion manages among them (3008, Resources), and what salt-ssh reaches
    (``enable_ssh_minions``). ``salt.key`` lists the keys, too; in 3006 its import takes a quarter of a
    second.
    """
    keys = salt.utils.minions.CkMinions(opts)
    greedy = kind != "ipcidr"  # an address would also match each minion whose grains are not cached
    return set(keys.check_minions(target, tgt_type=kind, greedy=greedy)["minions"]) & set(keys._pki_minions())


def _reached(opts: dict, minions: list[str]) -> set[str]:
    """Return the minions whose machines have acknowledged what the master published last.

    As Salt's runner ``manage.present`` does it, but for that: the connection of a node without power is there
    for minutes. An address that several of the minions have, such as the gateway of a NAT bridge, does not
    tell which of them is up.
    """
    peers: set[str] = set()
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        with contextlib.suppress(OSError), open(table, encoding="ascii") as file:
            peers |= system.acknowledging(file.read(), int(opts["publish_port"]))
    if local := {peer for peer in peers if addresses.unusable(peer) == "loopback"}:
        peers = peers - local | set(salt.utils.network.ip_addrs() + salt.utils.network.ip_addrs6())
    own = {minion: peers & salt_pillar.addresses_of(opts, minion) for minion in minions}
    owners = collections.Counter(address for row in own.values() for address in row)
    return {minion for minion, row in own.items() if any(owners[address] == 1 for address in row)}


#: seconds that the master has to take a call before it is sent again, at first and at most: it is lost with a
#: master that is restarted, while one that is overloaded takes its time. And when it is given up.
TAKE_S = 2
TAKE_MOST_S = 10
GIVE_UP_S = 25
#: between two tries.
PAUSE_S = 0.2


class Client:
    """One LocalClient for all calls to the nodes: to make one takes Salt 60 ms of CPU."""

    def __init__(self, opts: dict):
        self.opts = dict(opts.items()) | {"request_channel_tries": 1}
        self.made: Any = None
        self.reached = False  #: whether the master has taken a call

    def run_job(self, *args: Any, **kwargs: Any) -> dict:
        """Publish a job, which has a job id; send it again as long as the master does not take it.

        :raises SaltClientError: it takes none; at once if it is not there, and was not before.
        """
        begun = time.monotonic()
        while True:
            limit = int(min(max(TAKE_S, time.monotonic() - begun), TAKE_MOST_S))
            try:
                answer = self._run_job(*args, timeout=limit, **kwargs)
            except SaltClientError as exc:
                late = isinstance(exc.__context__, SaltReqTimeoutError)
                away = self.reached and isinstance(exc.__context__, SaltClientError)
                if time.monotonic() - begun >= GIVE_UP_S or not (late or away):
                    raise
                time.sleep(PAUSE_S)
            else:
                self.reached = True
                return answer

    def _run_job(self, *args: Any, **kwargs: Any) -> dict:
        """Publish a job once; a master that was restarted has another key, which only a new client reads."""
        if self.made:
            with contextlib.suppress(AuthenticationError, AuthorizationError):
                return self.made.run_job(*args, **kwargs)
        self.made = salt.client.get_local_client(mopts=self.opts)
        return self.made.run_job(*args, **kwargs)


def check_served(opts: dict) -> list[Finding]:
    """Return findings on what a master serves: an operator's own file may stand in front of ours."""
    from pve_corosync.adapters import salt_config  # a failover does not load it

    findings = salt_config.check_drop_in(opts)
    server = salt.fileserver.Fileserver(salt_pillar.without_git(opts))
    if others := [name for name in ORCHESTRATIONS if _is_foreign(server, f"orch/{name}.sls")]:
        command = f"salt-run state.orchestrate corosync.orch.{others[0]}"
        words = {"names": [f"orch.{name}" for name in others], "command": command}
        findings.append(found("orch-other", words=words, orchestrations=others))
    return findings


def _is_foreign(server: salt.fileserver.Fileserver, path: str) -> bool:
    """Return whether the user's own file is served in place of one of this project's orchestrations."""
    try:
        data = server.serve_file({"path": path, "saltenv": "base", "loc": 0}).get("data") or ""
    except (SaltException, OSError) as exc:  # the master can serve it, this process cannot
        log.warning("%s cannot be looked at: %s", path, exc)
        return False
    text = data if isinstance(data, str) else data.decode("utf-8", "replace")
    return bool(text) and f"corosync/{path}" not in text


class TextReturn(dict):
    """``{"data": text, "outputter": "txt"}``, which Salt prints as plain text.

    Salt takes a return with ``"data" in`` it for the results of states, and a text for their failure
    (``salt/client/mixins.py``). Callers read that key, so it stays, and only this test does not find it.
    """

    def __contains__(self, key: object) -> bool:
        return key != "data" and super().__contains__(key)


def _find_saltenv(opts: Mapping[str, Any]) -> str:
    """Return the environment from which the master has synced this code last; "" for ``base``, or if none.

    A sync copies through ``files/SALTENV`` of the cache (salt/utils/extmods.py).
    """
    copies = Path(opts["cachedir"]).glob("files/*/_runners/corosync.py") if opts.get("cachedir") else ()
    try:
        saltenv = max(copies, key=os.path.getmtime).parts[-3]
    except (OSError, ValueError):  # the cache is being cleared, or has no copy
        return ""
    return "" if saltenv == "base" else saltenv


def public(work: Callable) -> Callable:
    """Make a function public in the runner ``corosync``: arguments are checked, expected errors are a report.

    What it returns gets the keys that every report has; a function that returns ``str`` is shown as text. Its
    argument ``brief`` is for this decorator: then the text of the report is returned with its most important
    keys. ``__run`` comes from the states ``corosync_run``: ``{"jid", "command", "user"}``. All phases of an
    orchestration are one run in the journal, and ``command`` does the rest.
    """
    function = PublicFunction(work)
    known = function.signature.parameters
    text = function.signature.return_annotation is str

    def answer(*args: Any, **kwargs: Any) -> Mapping[str, Any]:
        opts = work.__globals__.get("__opts__") or {}
        ours = salt_caller.restore_typed(opts, {name: kwargs[name] for name in kwargs if name in known})

        def do() -> Report:
            refuse_unknown(f"corosync.{function.name}", kwargs, known)
            try:
                bound = function.parse_arguments(args, ours)
            except TypeError as exc:
                words = {"function": f"corosync.{function.name}", "error": exc}
                raise RunError(found("argument-unknown", "call", words=words)) from exc
            value = work(*bound.args, **bound.kwargs)
            return {"text": value, "retcode": exit_codes.OK} if text else value

        given = dict(zip(known, args)) | ours
        run = kwargs.get("__run")
        context = work.__globals__["__context__"]
        typed = terminal.get_command_line(opts)
        # nobody types the call of a reactor, and an operator who repeats it wants the usual screen
        options = [f"{key}={value}" for key, value in ours.items() if key not in ("progress", "brief")]
        words = [*map(str, args), *options]
        line = typed or shlex.join(["salt-run", f"corosync.{function.name}", *words])
        schedule = kwargs.get("__pub_schedule")
        user = f"schedule {schedule}" if schedule else ""
        context[master.ORCHESTRATED] = run or {"command": line, "user": user}
        done = terminal.handle_interrupt(do, run["command"] if run else typed)
        saltenv = _find_saltenv(opts)
        with commands.for_cluster(given.get("cluster"), run["command"] if run else "", line, saltenv):
            report = reported(function.name, done, context, run)
            if given.get("brief"):
                return _fail_until_done(function.name, context, lambda: state_comments.shorten_report(report))
        if not text:
            return report
        if report.get("text") is not None:
            return TextReturn(data=report["text"], outputter="txt")
        report["summary"] = f"no {function.name}"
        if not opts.get("fun") or opts.get("output") not in (None, "txt"):
            return report
        # standard output is saved as the text that was asked for
        print("\n".join(render.format_report(report)), file=sys.stderr)
        if opts.get("output") == "txt":  # the one error that Salt shows without a traceback, and ends with 1
            raise salt.exceptions.NotImplemented("")
        return {"data": {"retcode": report["retcode"]}, "outputter": "corosync_table"}

    return function.wrap(answer, accepts_unknown=True)


#: functions that only ask: nobody wonders whether a refused one has changed something.
READS = ("status", "fleet", "plan", "verify", "journal", "report", "ready", "watch")


def reported(do: str, work: Callable[[], Report], context: MutableMapping, run: dict | None = None) -> Report:
    """Return the report of some work, also of one that is refused, with the exit code on both of Salt's ways.

    Salt takes ``__context__`` for an orchestration and the returned ``retcode`` for ``salt-run``, and turns a
    TypeError into success; so failure stands from the start, and is only taken back at the end.

    :param run: of the orchestration, see :func:`public`.
    :raises CommandExecutionError: the function has a defect.
    """
    report = _fail_until_done(do, context, lambda: add_failure_finding({"do": do, **_done(work, do)}))
    if run:
        report["command"] = run["command"]
    return report | {"outputter": "corosync_table"}


def _fail_until_done(do: str, context: MutableMapping, build: Callable[[], AnyReport]) -> AnyReport:
    """Return the report that ``build`` makes, and set its exit code; until then, the exit code is failure.

    A TypeError is raised as an error that Salt does not take for success.
    """
    context["retcode"] = exit_codes.FAILED
    try:
        report = build()
    except TypeError as exc:
        raise CommandExecutionError(f"corosync.{do} has a defect: {exc!r}") from exc
    context["retcode"] = report["retcode"]
    return report


def _done(work: Callable[[], Report], do: str) -> Report:
    """Return what some work returns, or the report of its refusal.

    A master that takes no jobs, or is killed meanwhile, is a finding: Salt would print a traceback.
    """
    try:
        return work()
    except CommandExecutionError:
        raise
    except (RunError, reader.LayoutError) as exc:
        findings = exc.findings
        retcode = getattr(exc, "retcode", exit_codes.USAGE)
        more: Report = getattr(exc, "report", Report())
    except (SaltException, OSError) as exc:
        path = getattr(exc, "filename", None)
        findings = [found("master-failed", "file" if path else "", words={"path": path, "error": exc})]
        retcode = exit_codes.FAILED
        more = {}
    summary = findings[0]["text"] if do in READS else refusal(findings)
    return {"findings": findings, "result": "refused", "summary": summary, "retcode": retcode, **more}
