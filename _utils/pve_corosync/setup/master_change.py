"""The base class of setup and removal, which write or delete this project's files on the master.

It finds the nodes and reports progress. If writing the files or restarting salt-master fails, it restores the
previous files.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from pve_corosync.adapters import cluster_store, salt_config
from pve_corosync.adapters.base import BaseBackend
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.responses import decode_cluster, shorten_error
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.node import files, subprocesses
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import ClusterConfig, load_config
from pve_corosync.report import DoneRow, Verdict
from pve_corosync.setup import nodes
from pve_corosync.setup.deployment import Deployment, MasterDisk
from pve_corosync.setup.nodes import NodeSurvey
from pve_corosync.setup.salt_cli import SaltCli
from pve_corosync.setup.site_files import SiteFiles

#: seconds without a line of progress after which the current step is named again.
QUIET_S = 10


class MasterChange(BaseBackend):
    """One call of ``corosync_master``, for the nodes that match a compound target."""

    def __init__(self, cli: SaltCli, target: str, test: bool):
        super().__init__(progress=True)
        if not cli.is_master_running():
            raise RunError(found("setup-failed", "no-master"))
        self.cli = cli
        self.target = target
        self.test = test
        self.opts = salt_config.load_options(cli.folder)
        self.disk = MasterDisk(self.opts)
        self.site = SiteFiles(self.opts)
        self.minions: list[str] = []  #: the minion ids of the nodes that answer
        self.offline: list[str] = []  #: the minions that the target matches, but that do not answer
        self.done: list[DoneRow] = []  #: the changes that were made; in a preview, those that would be made
        self.findings: list[Finding] = []
        #: ``{cluster: verdict of status}`` of the clusters that setup's check finds unhealthy. The verdict
        #: ``pillar-changed`` is left out.
        self.verdicts: dict[str, Verdict] = {}
        self.step = format_message("setup/survey")
        self.reported_at = 0.0

    def run(self) -> list[str]:
        """Make the change, and return the operator's next steps."""
        with subprocesses.interruptible(self._report_waiting):
            return self._change()

    def _change(self) -> list[str]:
        raise NotImplementedError

    def announce(self, text: str) -> bool:
        """Add a change to the report, and return whether the caller should make it: False in a preview."""
        self.done.append({"text": text})
        if not self.test:
            self.begin_step(text)
        return not self.test

    def begin_step(self, text: str) -> None:
        """Show a line of progress for the step that begins now."""
        self.step, self.reported_at = text, self.elapsed()
        self.report_progress(text)

    def _report_waiting(self) -> None:
        if self.elapsed() - self.reported_at >= QUIET_S:
            self.reported_at = self.elapsed()
            self.report_progress(format_message("setup/waiting", step=self.step))

    def format_salt(self, call: str) -> str:
        """Return the command line that calls a function on the target."""
        option = "-C " if {" ", "@"} & {*self.target} else ""
        return f"salt {option}{shlex.quote(self.target)} {call}"

    def find_nodes(self) -> None:
        """Set :attr:`minions` and :attr:`offline` from the minions that the target matches.

        :raises RunError: No node answers, or the target matches a machine without Corosync.
        """
        answers = self.cli.ask(self.target, "cmd.has_exec", "corosync-cfgtool")
        self.minions = sorted(minion for minion, answer in answers.items() if answer is True)
        if others := sorted(minion for minion, answer in answers.items() if answer is False):
            raise RunError(found("setup-target", "others", target=self.target, minions=others))
        if not self.minions:
            raise RunError(found("setup-target", target=self.target))
        self.offline = sorted(answers.keys() - self.minions)

    def survey_nodes(self) -> list[NodeSurvey]:
        """Return each node's cluster, pillar and states, asked for with Salt's built-in functions only.

        A machine that is no member of a cluster is removed from :attr:`target` and :attr:`minions`.

        :raises RunError: The pillar of a node does not compile.
        """
        if self.opts["pillar_cache"] and not self.test:
            # The master caches pillars. Refresh them, or the survey would see outdated ones.
            self.refresh_pillar()
        answers = self.call_nodes(dict, *nodes.QUESTION)
        if broken := [minion for minion, answer in answers.items() if answer["is_broken"]]:
            raise RunError(found("setup-node", "pillar", minions=broken))
        tops = self.call_nodes(dict, *nodes.TOP_QUESTION)
        survey = [nodes.parse_node(name, answers[name], tops[name], self.opts) for name in self.minions]
        if outsiders := sorted(node.minion for node in nodes.list_outsiders(survey)):
            self.findings.append(found("setup-no-member", minions=outsiders, target=self.target))
            self.target = nodes.exclude_minions(self.target, outsiders)
            self.minions = [minion for minion in self.minions if minion not in outsiders]
        return [node for node in survey if node.minion in self.minions]

    def refresh_pillar(self) -> None:
        self.call_nodes(bool, "saltutil.refresh_pillar", "wait=True")

    def call_nodes(self, kind: type, *call: str, minions: list[str] | None = None) -> dict[str, Any]:
        """Call a function on all nodes or on some, and require an answer of this type from each."""
        answers = self.cli.call(minions or self.minions, *call)
        for minion, answer in answers.items():
            if not isinstance(answer, kind):
                words = {"error": shorten_error(str(answer))}
                raise RunError(found("setup-node", minion=minion, function=call[0], words=words))
        return answers

    def require_idle(self) -> None:
        """Refuse while a run holds a cluster's lock, because new code or a restart could break that run."""
        for lock in Path(self.opts["cachedir"]).glob(f"pve-corosync/*/{cluster_store.LOCK}"):
            if not cluster_store.is_idle(str(lock.parent)):
                raise RunError(found("run-under-way", "setup", cluster=lock.parent.name))

    def deploy(self, wanted: Deployment) -> None:
        """Write a deployment and restart the master; restore the previous one if that fails.

        :raises RunError: A run holds a cluster's lock, or the deployment has failed. In the second case, the
            finding says whether the previous deployment could be restored.
        """
        self.require_idle()
        previous = self.disk.read()
        try:
            self._activate(wanted)
        except (OSError, files.Failed) as exc:
            self.begin_step(format_message("setup/rollback"))
            words = {"error": files.why(exc)}
            try:
                self._activate(previous)
            except (OSError, files.Failed):
                raise RunError(found("setup-failed", "down", is_restored=False, words=words)) from exc
            raise RunError(found("setup-failed", "restored", is_restored=True, words=words)) from exc

    def _activate(self, deployment: Deployment) -> None:
        self.disk.write(deployment)
        self.cli.restart_master()
        self.cli.run("fileserver.clear_file_list_cache", "backend=roots")
        self.begin_step(format_message("setup/reconnect", minions=self.minions))
        if not self.cli.poll(self.minions, "test.ping", lambda answer: answer is True):
            raise files.Failed(format_message("setup/no-reconnect"))


def list_clusters(pillars: Iterable[Any], answers: Mapping[str, dict]) -> list[tuple[ClusterConfig, Cluster]]:
    """Return the parsed pillar and the observed cluster, once for each cluster that the pillars describe.

    :param pillars: Values of the pillar key ``corosync``; empty ones are ignored.
    :param answers: ``{minion: its answer to corosync.fleet_facts}``.
    """
    clusters = {}
    for pillar in filter(None, pillars):
        config = load_config(pillar)
        minions = reader.map_minions(pillar)
        events = {
            node: {"id": minion, "return": answers[minion]["facts"], "success": True}
            for node, minion in minions.items()
            if minion in answers
        }
        cluster = decode_cluster(minions, events)[0].toward(config.get_layout())
        clusters[cluster.layout.cluster_name] = config, cluster
    return list(clusters.values())
