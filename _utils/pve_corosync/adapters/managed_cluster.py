"""One cluster as its Salt master manages it: its pillar, its nodes, and calls to all of them at once."""

from __future__ import annotations

import functools
import hashlib
import time
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any

from pve_corosync import commands
from pve_corosync.adapters import base, kept_pillar, lookup, terminal
from pve_corosync.adapters.master import Master
from pve_corosync.adapters.master_backend import MasterRunBackend
from pve_corosync.adapters.pillar_compiler import PillarCompiler
from pve_corosync.api.errors import RunError
from pve_corosync.api.settings import build_facts_call, check_setting_names, parse_settings
from pve_corosync.cluster import sync_state
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.pillar_match import describes_members
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.node import files, hardware
from pve_corosync.pillar import last_good, reader
from pve_corosync.pillar.config import ClusterConfig, ParsedPillar, parse_pillar
from pve_corosync.pillar.digest import compute_digest
from pve_corosync.plan.broken_pillar import has_pillar_error
from pve_corosync.plan.request import Request, build_request
from pve_corosync.render.progress import format_wait
from pve_corosync.run.outage_monitor import find_outage, observe_networks
from pve_corosync.run.pillar_refresh import can_wait

#: the values of the master's setting ``hash_type``.
HASH_TYPES = ("md5", "sha1", "sha224", "sha256", "sha384", "sha512")


class ManagedCluster(MasterRunBackend):
    """One cluster with its pillar and its nodes; the backend of its runs (see ``run.backend``).

    :param cluster: The cluster's name; None if the master has only one cluster.
    :param skip: The nodes that are not waited for.
    :param for_state: Accept a cluster that has no good pillar, so that status can still show its nodes.
    :raises RunError: The cluster or a skipped node is unknown, or the master's settings are invalid.
    """

    def __init__(
        self,
        master: Master,
        cluster: str | None,
        skip: Iterable[str] | None = None,
        for_state: bool = False,
    ):
        self.settings = parse_settings(master.opts.get("pve_corosync"))
        self.skip = list(skip or ())
        name, self.pillar, findings = lookup.cluster(master, self.settings["minions"], cluster, for_state)
        self.findings = findings + check_setting_names(master.opts.get("pve_corosync"))
        #: the errors of the current pillar, if it is invalid and :attr:`pillar` is the last good copy;
        #: otherwise empty
        self.pillar_errors = last_good.list_validation_errors(self.findings)
        self.minions = reader.map_minions(self.pillar)
        #: ``{node: return event}`` with the facts that the latest call returned, if that was
        #: ``corosync.finish``
        self._returned_facts: dict[str, dict] = {}
        #: whether the nodes' facts have once passed without an error, such as code that differs from the
        #: master's. From then on, differing code is only a warning.
        self.is_admitted = False
        if unknown := [node for node in self.skip if node not in self.minions]:
            rows = [{"allowed": sorted(self.minions), "given": node} for node in unknown]
            raise RunError([found("skip-unknown", "argument", words=words) for words in rows])
        self.accepted = master.accepted(list(self.minions.values()), "list")
        self.boot = files.boot_id()  #: the boot ID of the master's machine
        super().__init__(master, name)  # starts the run's clock
        #: ``{minion: digest of the pillar that the minion has}``, as this command has stored them with the
        #: master's last good pillar. A later change of a digest shows that the minion has received an edit.
        self._digests: dict[str, str] = {}
        if reader.map_minions(kept_pillar.load(self.folder).get("pillar")) == self.minions:
            # A pillar is stored as the last good one only if the nodes' facts show that it describes this
            # cluster. The stored pillar has passed that check, and the current one has the same nodes and
            # minions. So store it now, without facts: not every command asks for them.
            self._keep_pillar(Cluster())

    @property
    def machine_ids(self) -> list[str]:
        """The SMBIOS UUID and the MAC addresses of this machine."""
        return hardware.list_machine_ids()

    @functools.cached_property
    def parsed_pillar(self) -> ParsedPillar:
        """The cluster's configuration, or the errors of its pillar."""
        return parse_pillar(self.pillar)

    @property
    def config(self) -> ClusterConfig:
        """The cluster's configuration; raises ``reader.LayoutError`` if its pillar has errors."""
        return self.parsed_pillar.require_config()

    def require_valid_pillar(self) -> None:
        """Raise ``reader.LayoutError`` if the current pillar is invalid and the last good copy is in use."""
        if self.pillar_errors:
            raise reader.LayoutError(self.pillar_errors)

    def gather(self, quick: bool = True) -> tuple[Cluster, list[Finding]]:
        """Return the facts of all nodes, and the findings about their answers and the cluster's pillars.

        Skipped nodes are not waited for.

        :param quick: The nodes do not wait for ``ifquery``, so the facts that come from it may be unknown.
        """
        offline = set[str]()
        return base.gather_until_settled(lambda: self._gather_once(quick, offline))

    def _gather_once(self, quick: bool, offline: set[str]) -> tuple[Cluster, list[Finding]]:
        """Ask all nodes except the ``offline`` ones for their facts; add nodes that time out to ``offline``.

        With ``quick``, no call is made if all these nodes have just returned their facts from
        ``corosync.finish``.
        """
        wait = self.settings["gather_timeout"]
        call = build_facts_call(self.settings, quick)
        begun = time.monotonic()
        late = dict[str, float]()

        def record_delay(name: str, _event: dict) -> None:
            if (elapsed := time.monotonic() - begun) > wait:
                late[name] = elapsed

        asked = [name for name in self.minions if name not in offline]
        answers, self._returned_facts = self._returned_facts, {}
        if not quick or not answers or answers.keys() != {*asked}:
            answers = self.call_nodes(asked, "corosync.facts", call, wait, record_delay)
        offline.update({*asked} - {*answers, *self.skip})
        cluster, findings = self.observe(answers)
        if late:
            command = commands.salt([self.minions[name] for name in sorted(late)], "status.loadavg")
            slowest_s = max(late.values())
            findings.append(found("node-slow", nodes=sorted(late), seconds=slowest_s, command=command))
        return cluster, findings

    def observe(self, answers: dict[str, dict]) -> tuple[Cluster, list[Finding]]:
        """Return the cluster and the findings, as :meth:`gather` does, from facts that were already received.

        :param answers: ``{node: return event}`` of ``corosync.facts``.
        """
        cluster, findings = decode_cluster(
            self.minions, answers, self.accepted, self.master.code, self.skip, self.is_admitted
        )
        nodes = cluster.answered
        self.is_admitted |= bool(nodes) and not errors(findings)
        # Warn about nodes whose pillar differs from the master's, unless the master's pillar is broken. A
        # pillar refresh would then replace the good pillar in the minions' memory.
        if not has_pillar_error(self.findings):
            findings += sync_state.check_pillar(self.minions, nodes, self.pillar, self.skip)
        if nodes:
            self._keep_pillar(cluster)
        return cluster, findings + self.findings

    def _keep_pillar(self, observed: Cluster) -> None:
        """Store the pillar as the last good one, if it compiled, is valid and matches the observed nodes."""
        config = self.parsed_pillar.config
        if not config or has_pillar_error(self.findings):
            return
        own = compute_digest(self.pillar)
        is_first = not self._digests
        news = {}
        for name, node in observed.answered.items():
            # Record each node's pillar digest at this command's first check, and later only if the node has
            # this command's pillar. A node that changes to any other pillar has received an edit that is
            # newer than this command's pillar. Its recorded digest must stay, so that
            # ``kept_pillar.is_outdated`` sees the change and prefers that node's pillar to the master's copy.
            if is_first or node.pillar == own:
                news[self.minions[name]] = own if node.pillar is None else node.pillar
        is_due = is_first or news.items() - self._digests.items()
        if is_due and describes_members(config.get_layout(), observed):
            self._digests |= news
            kept_pillar.save(self.folder, self.pillar, news, self.master.read_sent_digest)

    def call_nodes(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        on_response: Callable[[str, dict], None] | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        """Call a function on nodes at once and return ``{node: return event}``.

        Salt addresses and keys by minion id; the callers see only node names.

        :param on_response: As for :meth:`JobPublisher.publish`, but called with the name of the node.
        :param grace: As for :meth:`JobPublisher.publish`.
        """
        node_of = {self.minions[name]: name for name in names}

        def report_silence(minions: list[str], slow: bool) -> None:
            nodes = [node_of[minion] for minion in minions]
            text = format_message("no-answer-yet/slow", nodes=nodes) if slow else format_wait(nodes, function)
            self.warn(f"  {text}")

        self._returned_facts = {}
        answers: dict[str, dict] = {}
        if reachable := [minion for minion in node_of if minion in self.accepted]:
            answers = self._publish(
                reachable,
                function,
                kwarg,
                wait,
                optional={self.minions[name] for name in names if name in self.skip},
                on_response=on_response and (lambda minion, event: on_response(node_of[minion], event)),
                grace=grace,
                on_silence=report_silence,
            )
        events = {node_of[minion]: event for minion, event in answers.items()}
        if function == "corosync.finish":
            self._returned_facts = _extract_facts(events)
        return events

    def compile_pillar(self, node: str) -> object:
        pillar = reader.plain(self.master.pillar(self.minions[node])) or {}
        return None if pillar.get("_errors") else pillar.get("corosync")

    def list_served(self, names: Collection[str]) -> list[str]:
        """Return the nodes to which a sync would give the release that the master runs.

        A sync deletes the code from a node to which the master serves none. So each node asks the file server
        for the hash of the file that tells the release: the package's archive, or else its ``__init__.py``.
        A sync reads only the environments of the node's top files, so these must include the master's.
        """
        folder = Path(__file__).parents[1]
        path = next(path for name in ("__code__.zip", "__init__.py") if (path := folder / name).exists())
        call = {"path": f"salt://_utils/pve_corosync/{path.name}", "saltenv": self.master.saltenv or None}
        wait = self.settings["gather_timeout"]
        answers = self.call_nodes(names, "cp.hash_file", call, wait)
        served = [name for name in names if _is_hash_of(path, answers.get(name, {}).get("return"))]
        # This call compiles the pillar, which a sync does not need. So its failure withholds no sync.
        answers = self.call_nodes(served, "state.show_top", {"concurrent": True, "queue": False}, wait)
        tops = {name: top for name, row in answers.items() if isinstance(top := row.get("return"), dict)}
        saltenv = self.master.saltenv or "base"
        return [name for name in served if name not in tops or saltenv in (tops[name] or ["base"])]

    def call_outside_minion(self, minion: str, function: str, kwarg: dict, wait: float) -> dict | None:
        if minion not in self.master.accepted([minion], "list"):
            return None
        return self._publish([minion], function, kwarg, wait).get(minion)

    def _publish(self, minions: list[str], function: str, *args: Any, **options: Any) -> dict[str, dict]:
        with self.displaceable(function):
            return self.master.publish(minions, function, *args, **options)

    def has_outage(self) -> bool:
        """Ask the nodes, and return whether a failed network blocks writes to /etc/pve now."""
        request = build_request(self.config, skip=self.skip)
        return find_outage(request, observe_networks(request, self)) is not None

    def gather_unlocked(self) -> tuple[Cluster, list[Finding]]:
        """Like :meth:`gather`, for a caller that does not hold the cluster's lock on the master.

        Run locks that dead runs have left on the nodes are omitted from the facts, and reported as findings.
        They stay on the nodes.

        A node with quorum runs ``ifquery`` if it has no current answer cached, which can take seconds. A node
        without quorum never runs ``ifquery``, so this method may be called in an outage too.
        """
        dead_runs = self.dead_runs()
        cluster, findings = self.gather(quick=False)
        cluster, _held, dead = drop_dead_locks(cluster, dead_runs)
        return cluster, findings + dead


def _is_hash_of(path: Path, answer: object) -> bool:
    """Return whether an answer of ``cp.hash_file`` is the hash of a file. That of a missing file is ""."""
    if not isinstance(answer, dict) or answer.get("hash_type") not in HASH_TYPES:
        return False
    return answer.get("hsum") == getattr(hashlib, answer["hash_type"])(path.read_bytes()).hexdigest()


def _extract_facts(events: dict[str, dict]) -> dict[str, dict]:
    """Return the facts in answers to ``corosync.finish``, as return events of ``corosync.facts``."""
    return {
        name: event | {"return": value["facts"]}
        for name, event in events.items()
        if isinstance(value := event.get("return"), dict) and value.get("facts")
    }


def load_for_status(master: Master, name: str | None, skip: list[str] | None) -> ManagedCluster:
    """Return a cluster for status, even if its pillar has errors.

    If the pillar is valid, the nodes in its key ``skip`` are skipped too.
    """
    managed = ManagedCluster(master, name, skip, for_state=True)
    if config := managed.parsed_pillar.config:
        managed.skip = list(dict.fromkeys([*managed.skip, *config.skip]))
    return managed


def load_with_request(
    master: Master,
    layout: str | None = None,
    skip: Iterable[str] | None = None,
    force: Iterable[str] | None = None,
    cluster: str | None = None,
    strategy: str = "live",
    until: float | None = None,
    why: str | None = None,
) -> tuple[ManagedCluster, Request]:
    """Return the cluster and the validated request.

    The nodes are asked for facts in only two cases. The name of a derived layout may make sense only with the
    running configuration. And if the pillar is invalid, the last good copy may replace it only in an outage.
    """
    managed = ManagedCluster(master, cluster, skip)
    try:
        config = managed.config
        if config.layouts.may_derive_later(layout):
            config = rebase_config(config, managed.gather_unlocked()[0])
        built = build_request(config, layout, strategy, managed.skip, force or (), until, why)
    except reader.LayoutError as exc:
        raise reader.LayoutError([*managed.pillar_errors, *errors(managed.findings), *exc.findings]) from exc
    managed.skip = built.skip
    if managed.pillar_errors and _can_wait(managed, built):
        managed.require_valid_pillar()
    return managed, built


def load_for_failover(master: Master, *wanted: Any) -> tuple[ManagedCluster, Request]:
    """Like :func:`load_with_request`, but in an outage do not wait for a pillar that compiles slowly.

    The last good pillar is used instead.
    """
    pillars = PillarCompiler(master, terminal.write_line)
    load = functools.partial(load_with_request, master, *wanted)

    def accept(loaded: tuple[ManagedCluster, Request]) -> tuple[ManagedCluster, Request] | None:
        return None if pillars.is_late and _can_wait(*loaded) else loaded

    managed, request = pillars.run(load, accept)
    if pillars.has_arrived:
        # The slow pillar finished compiling during the check for an outage, so load again and use it instead
        # of the last good copy.
        managed, request = pillars.run(load, accept)
    if pillars.is_late:
        refresh = commands.salt(sorted(managed.minions.values()), "saltutil.refresh_pillar")
        terminal.write_line(format_message("using-pillar-copy", refresh=refresh))
    return managed, request


def _can_wait(managed: ManagedCluster, request: Request) -> bool:
    observed = managed.gather()[0]
    return can_wait(request.with_effective_layout(observed), managed, observed)
