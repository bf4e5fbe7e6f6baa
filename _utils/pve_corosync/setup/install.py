"""The steps of ``corosync_master.setup``: survey the master and the nodes, plan, and only then change."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from typing import Any

from pve_corosync import __version__, pillar_generator
from pve_corosync.adapters import salt_config
from pve_corosync.api.errors import RunError
from pve_corosync.diagnosis.master_host import check_master_host, locate_master
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.node import files, hardware
from pve_corosync.plan.protection import plan_protection
from pve_corosync.run.spare_networks import measure_spares
from pve_corosync.setup.deployment import Deployment, build_deployment
from pve_corosync.setup.master_change import MasterChange, list_clusters
from pve_corosync.setup.nodes import NodeSurvey, group_clusters
from pve_corosync.setup.plan import (
    STATES,
    MasterSurvey,
    SetupPlan,
    SharedNames,
    format_top,
    get_pillar_environment,
    plan_setup,
)
from pve_corosync.setup.salt_cli import SaltCli

#: the option with which ``salt`` prints one line for each state that succeeds, and the details of a failure.
#: The line shows the state's ID, because the name of a ``cmd.run`` is its whole shell program.
BRIEF_OUTPUT = "--state-output=mixed_id"


class Setup(MasterChange):
    """Installs or upgrades this project on a master and its nodes."""

    def __init__(self, cli: SaltCli, target: str, test: bool, protect: bool | None):
        super().__init__(cli, target, test)
        #: None protects only a new pillar. True also checks the existing ones, and False protects none.
        self.protect = protect
        self.code = files.code(__file__)["core"]
        #: ``{minion: its answer to corosync.fleet_facts}``, for the nodes that run this release
        self.answers: dict[str, dict] = {}

    def _change(self) -> list[str]:
        own = salt_config.MasterFiles(self.opts)
        survey = self._survey(own)
        plan = plan_setup(survey, bool(self.protect))
        if own.is_managed() and survey.wanted.drop_in not in (b"", survey.present.drop_in):
            self.findings.append(found("setup-managed", path=str(self.disk.drop_in)))
        if plan.restarts:
            self._prepare_master(survey.present, survey.wanted)
        if plan.syncs and self.announce(format_message("setup/sync", minions=self.minions)):
            self._sync_nodes()
        self._write_pillars(plan)
        # Add the plan's findings, which may ask the administrator to edit a top file, only now that the
        # pillar files exist. A top file that names a missing pillar breaks all states.
        self.findings += plan.findings
        nodes = self._write_tops(plan) or survey.nodes
        if not self.test:
            self.refresh_pillar()
        master_host = locate_master(files.boot_id(), hardware.list_machine_ids(), self._query)
        self.findings += check_master_host(master_host)
        generated = {minion for pillar in plan.pillars for minion in pillar.minions}
        lacks_protection = bool(self.protect) and self._check_protection(nodes, generated)
        for cluster in group_clusters(nodes):
            if not self.test and not cluster.list_lacking():
                self._check_health(cluster.name)
        return self._list_next_steps(plan, nodes, has_edit=plan.lacks_pillar or lacks_protection)

    def _survey(self, own: salt_config.MasterFiles) -> MasterSurvey:
        # Build the drop-in for master.d and discard it, so that an unsuitable master configuration refuses
        # the setup before any node is asked.
        own.build_drop_in()
        self.disk.require_access()
        self.require_idle()
        self.find_nodes()
        nodes = self.survey_nodes()
        environments = sorted({node.environment for node in nodes})
        settings = own.build_drop_in(environments)
        present = self.disk.read()
        wanted = build_deployment(settings, own.is_private(), self.disk.can_serve_archive)
        shared = [SharedNames(str(self.disk.modules), self.disk.list_foreign_modules(present), False)]
        for name in dict.fromkeys(["base", *environments]):
            shared += self._find_shared_names(own, settings, wanted, name)
        if present.served == wanted.served:
            # The master serves this release already, so ask which nodes run it. If the served files must
            # change, setup syncs all nodes anyway.
            answers = self.cli.call(self.minions, "corosync.fleet_facts")
            self.answers = {minion: answer for minion, answer in answers.items() if self._is_current(answer)}
        is_short = any(cluster.list_absent() for cluster in group_clusters(nodes))
        pinned = {node.saltenv for node in nodes}
        return MasterSurvey(
            target=self.target,
            nodes=nodes,
            offline=self.offline,
            keys=self.cli.list_keys() if is_short else {},
            present=present,
            wanted=wanted,
            is_loaded=self.disk.is_loaded(),
            is_synced=len(self.answers) == len(nodes),
            shared=shared,
            pillar_environments={
                name: self.site.read_pillar_environment(name) for name in map(get_pillar_environment, nodes)
            },
            state_environments={
                name: self.site.read_state_environment(name, name in pinned) for name in environments
            },
        )

    def _find_shared_names(
        self, own: salt_config.MasterFiles, settings: dict[str, Any], wanted: Deployment, environment: str
    ) -> Iterator[SharedNames]:
        """Yield the administrator's files that have the same path as a file that this project serves.

        There is one result for each folder in the environment's ``file_roots``, and for each other file
        server backend.
        """
        served = {name.removeprefix("states/") for name in wanted.served if name.startswith("states/")}
        names = {name for name in served if not name.endswith("__init__.py")} | {"corosync.sls"}
        for root in own.list_own_roots(settings, environment):
            yield SharedNames(str(root), sorted(name for name in names if (root / name).exists()), True)
        backends = self.opts["fileserver_backend"]
        for position, backend in enumerate(backends):
            if backend != "roots":
                listed = self.cli.run("fileserver.file_list", f"backend={backend}", f"saltenv={environment}")
                is_in_front = position < backends.index("roots")
                yield SharedNames(backend, sorted(names.intersection(listed)), is_in_front)

    def _query(self, function: str, call: dict[str, Any]) -> dict[str, Any]:
        """Call a function on the nodes that run this release, and return ``{minion: answer}``."""
        return self._call_minions([*self.answers], function, call) if self.answers else {}

    def _is_current(self, answer: Any) -> bool:
        return isinstance(answer, dict) and answer.get("facts", {}).get("code", {}).get("core") == self.code

    def _prepare_master(self, present: Deployment, wanted: Deployment) -> None:
        if (present.served, present.code) != (wanted.served, wanted.code):
            self.announce(format_message("setup/serve", version=__version__, path=str(self.disk.link)))
        if (present.drop_in, present.is_private) != (wanted.drop_in, wanted.is_private):
            key = "setup/write" if wanted.drop_in else "setup/delete"
            self.announce(format_message(key, path=str(self.disk.drop_in)))
        if self.announce(format_message("setup/restart")):
            self.deploy(wanted)

    def _sync_nodes(self) -> None:
        self.call_nodes(dict, "saltutil.sync_all")
        self.answers = self.cli.poll(self.minions, "corosync.fleet_facts", self._is_current)
        if lacking := sorted({*self.minions} - self.answers.keys()):
            raise RunError(found("setup-node", "code", minions=lacking))

    def _write_pillars(self, plan: SetupPlan) -> None:
        """Generate the new pillar files, and write them only after all have been generated."""
        texts = [self._generate_pillar(pillar.minions) for pillar in plan.pillars]
        for pillar, text in zip(plan.pillars, texts):
            if not pillar.path:
                data: dict[str, Any] = {"path": f"{pillar.sls}.sls", "lines": text.splitlines()}
                words = {"environment": pillar.environment}
                self.findings.append(found("setup-edit", "pillar", words=words, **data))
            elif self.announce(format_message("setup/write", path=str(pillar.path))):
                self.site.create(pillar.path, text)

    def _generate_pillar(self, minions: list[str]) -> str:
        if not self.answers.keys() >= {*minions}:
            # Without the facts of every node, no pillar can be generated. That happens in a preview, when the
            # nodes do not have this release's code yet.
            return ""
        facts = {minion: self.answers[minion]["facts"] for minion in minions}
        generated = pillar_generator.adopt(facts, self.target, self.protect is not False, self._call_minions)
        self.findings += generated.findings
        return generated.format_file(salt_config.format_yaml)

    def _call_minions(self, minions: list[str], function: str, arguments: dict[str, Any]) -> dict[str, Any]:
        words = [f"{name}={json.dumps(value)}" for name, value in arguments.items()]
        # Call only minions that setup knows, because a node can report any minion id in its facts.
        targeted = [minion for minion in minions if minion in self.answers]
        return self.cli.call(targeted, function, *words)

    def _write_tops(self, plan: SetupPlan) -> list[NodeSurvey]:
        """Write the top files, survey the nodes again, and check that they now get their pillar and states.

        :returns: The new survey of the nodes; ``[]`` if no top file was written.
        """
        for path, top in plan.tops.items():
            if self.announce(format_message("setup/write", path=str(path))):
                self.site.create(path, "\n".join([*format_top(top), ""]))
        if self.test or not plan.tops:
            return []
        self.begin_step(format_message("setup/verify"))
        nodes = self.survey_nodes()
        lacking = [node.minion for cluster in group_clusters(nodes) for node in cluster.list_lacking()]
        if minions := sorted({*lacking} & {*plan.given_pillar}):
            raise RunError(found("setup-node", "unassigned", minions=minions))
        lacking = [node.minion for node in nodes if not node.states >= {*STATES}]
        if minions := sorted({*lacking} & {*plan.given_states}):
            raise RunError(found("setup-node", "stateless", minions=minions))
        return nodes

    def _check_protection(self, nodes: list[NodeSurvey], generated: set[str]) -> bool:
        """Report the lines that existing pillars lack for ``protect=True``; return whether there are any.

        That option asks for a second link, ``leave_lossy_links`` and an armed watch.

        :param generated: The minions whose pillar this setup has generated. Their clusters are not checked.
        """
        pillars = [
            cluster.nodes[0].pillar
            for cluster in group_clusters(nodes)
            if not cluster.list_lacking() and {*cluster.minions} <= self.answers.keys() - generated
        ]
        is_lacking = False
        for config, cluster in list_clusters(pillars, self.answers):
            protection = plan_protection(config, measure_spares(self._call_minions, cluster))
            self.findings += protection.findings
            if protection.keys:
                lines = salt_config.format_yaml({"corosync": protection.keys}).splitlines()[1:]
                name = cluster.layout.cluster_name
                self.findings.append(found("setup-edit", "protect", cluster=name, lines=lines))
                is_lacking = True
        return is_lacking

    def _check_health(self, cluster: str) -> None:
        """Run ``corosync.status`` for a cluster, and add its verdict to the report if something is wrong.

        A cluster that only waits for a highstate to apply its pillar counts as healthy.
        """
        self.begin_step(format_message("setup/status", cluster=cluster))
        try:
            status = self.cli.run("corosync.status", f"cluster={cluster}")
        except files.Failed as exc:  # a failing status does not make the setup fail
            status = {"summary": files.why(exc)}
        verdict = status.get("verdict")
        if not verdict:
            words = {"error": status.get("summary", "")}
            self.findings.append(found("setup-unchecked", cluster=cluster, words=words))
        elif not verdict["ok"] and verdict["kind"] != "pillar-changed":
            self.verdicts[cluster] = verdict

    def _has_had_highstate(self) -> bool:
        """Return whether all nodes have a file of our states. Firewall rules may be from a failover."""
        answers = self.cli.call(self.minions, "file.file_exists", "/etc/salt/minion.d/reconnect.conf")
        return all(answer is True for answer in answers.values())

    def _list_next_steps(self, plan: SetupPlan, nodes: list[NodeSurvey], has_edit: bool) -> list[str]:
        if self.test or has_edit:
            command = f"salt-call --local corosync_master.setup {shlex.quote(self.target)}"
            command += "" if self.protect is None else f" protect={self.protect}"
            return [format_message("next-do-it" if self.test else "setup/again", command=command)]
        # The commands name their cluster, because the master may manage more clusters than the target
        # matches.
        clusters = [cluster.name for cluster in group_clusters(nodes)]
        may_add_protection = bool(plan.pillars) if self.protect is None else self.protect
        if not may_add_protection and self._has_had_highstate():
            return [format_message("setup/check", cluster=name) for name in clusters]
        call = f"state.apply {','.join(STATES)}" if plan.has_other_states else "state.apply"
        command = self.format_salt(f"{call} {BRIEF_OUTPUT}")
        steps = [format_message("setup/apply-later" if self.verdicts else "setup/apply", command=command)]
        for name in clusters:
            key = "setup/probe-later" if name in self.verdicts else "setup/probe"
            steps.append(format_message(key, cluster=name))
        return steps
