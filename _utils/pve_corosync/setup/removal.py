"""The steps of ``corosync_master.remove``.

The nodes are cleaned up before the master, because that needs the code and the pillar that they still have.
"""

from __future__ import annotations

import itertools
import json
import shlex
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from pve_corosync import addresses, commands
from pve_corosync.adapters import salt_config
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.effective_layout import name_network
from pve_corosync.cluster.layouts.pinned_layout import find_pin
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, check_force, errors, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.config import load_config
from pve_corosync.plan import planner
from pve_corosync.setup.deployment import Deployment
from pve_corosync.setup.master_change import MasterChange, list_clusters
from pve_corosync.setup.nodes import NodeSurvey
from pve_corosync.setup.plan import STATES
from pve_corosync.setup.salt_cli import SaltCli
from pve_corosync.setup.site_files import FILE_ROOTS, PILLAR_ROOTS


class Removal(MasterChange):
    """Takes this project off a master and its nodes."""

    def __init__(self, cli: SaltCli, target: str, test: bool, force: list[str]):
        if unknown := check_force(force):
            raise RunError(unknown)
        super().__init__(cli, target, test)
        self.force = force

    def _change(self) -> list[str]:
        if not self.disk.link.exists() and not self.disk.drop_in.exists():
            return [format_message("setup/by-hand")]
        own = salt_config.MasterFiles(self.opts)
        self.disk.require_access()
        self.require_idle()
        self.find_nodes()
        survey = self.survey_nodes()
        timed = self._check_clusters(survey, self.call_nodes(dict, "corosync.fleet_facts"))
        state_tops = [top for top in self.site.list_tops(FILE_ROOTS) if top in self.site.list_unedited()]
        _require_unassigned(survey, STATES if state_tops else ())
        pillar_files = self._choose_pillar_files(state_tops)
        if self.offline:
            self.findings.append(found("setup-skipped", minions=self.offline))
        if keys := own.list_leftovers():
            self.findings.append(found("setup-kept", "settings", severity="warning", keys=keys))

        self._delete(state_tops)
        if state_tops and not self.test:
            # Check the nodes' states again. Setup's top files, now deleted, may have hidden another top file
            # that also assigns this project's states.
            _require_unassigned(self.survey_nodes())
        self._clean_nodes(timed)
        self._delete(pillar_files)
        own_paths = [str(self.disk.link.parent), str(self.disk.drop_in)]
        self.announce(format_message("setup/delete", path=own_paths))
        if self.announce(format_message("setup/restart")):
            self.deploy(Deployment())
            self.site.drop_record()
        if self.announce(format_message("setup/unsync", minions=self.minions)):
            self.call_nodes(dict, "saltutil.sync_all")
            return [format_message("setup/uninstall")]
        command = f"salt-call --local corosync_master.remove {shlex.quote(self.target)}"
        command += f" {commands.argument('force', *self.force)}" if self.force else ""
        return [format_message("next-do-it", command=command)]

    def _check_clusters(self, survey: list[NodeSurvey], answers: dict[str, dict]) -> list[str]:
        """Refuse the removal if it would leave something behind that only this project can undo.

        :returns: The minions of the clusters from which the strict ping settings must be removed first.
        """
        timed: list[str] = []
        staying: list[Finding] = []
        names = set()
        for config, cluster in list_clusters((answer["pillar"] for answer in answers.values()), answers):
            name = cluster.layout.cluster_name
            names.add(name)
            if absent := sorted(cluster.layout.nodes.keys() - cluster.answered.keys() - {*config.skip}):
                raise RunError(found("setup-in-use", "absent", cluster=name, nodes=absent))
            if inquorate := sorted(cluster.answered.keys() - {*cluster.with_quorum}):
                raise RunError(found("setup-in-use", "quorum", cluster=name, nodes=inquorate))
            if pin := find_pin(config, cluster):
                raise RunError(found("setup-in-use", "failover", cluster=name, layout=pin.layout))
            # Refuse while a link with strict ping settings is down, because that link may be lossy. Without
            # those settings, Corosync would return to the link, and writes would stall.
            if links := _list_down_timed_links(cluster):
                raise RunError(found("setup-in-use", "down", cluster=name, link=links[0]))
            if any(node.slow_links for node in cluster.answered.values()):
                minions = {cluster.get_minion(node) for node in cluster.answered}
                _require_no_edit(cluster, [node for node in survey if node.minion in minions])
                timed += sorted(minions)
            staying += self._check_ports(cluster)
        for minion, answer in answers.items():
            if not answer["pillar"] and Node(minion, answer["facts"]).slow_links:
                raise RunError(found("setup-in-use", "timers", minion=minion))
        managed = {row["cluster"] for row in self.cli.run("corosync.about")["nodes"].values()}
        if others := sorted(managed - names):
            raise RunError(found("setup-in-use", "others", clusters=others))
        if refusals := errors(staying):
            raise RunError(refusals)
        self.findings += staying
        return timed

    def _check_ports(self, cluster: Cluster) -> Iterator[Finding]:
        """Yield a finding for each link that stays, but loses this project's firewall rules.

        It is an error if the port of a link on a public network may then be open to everyone. The running
        links count, because the pillar may lack one, or have an edit that nobody has applied.
        """
        nodes = [node for node in cluster.answered.values() if node.manages_firewall]
        running = {number: ends for node in nodes for number, ends in node.running.items()}
        for number, ends in sorted(running.items()):
            if number in cluster.links and not all(map(addresses.parse, ends.values())):
                ends = cluster.links[number].addresses  # corosync.conf has host names
            exposed = []
            if not all(map(addresses.is_private_ip, ends.values())):
                minions = [cluster.get_minion(node.name) for node in nodes]
                states = self.call_nodes(dict, "pve_firewall.state", minions=minions)
                exposed = [minion for minion, state in states.items() if not state.get("has_other_firewall")]
            data: dict[str, Any] = {"link": number, "network": name_network(cluster.layout, ends)}
            if exposed:
                severity = "warning" if "setup-link-stays" in self.force else "error"
                words = {"minions": sorted(exposed), "cluster": cluster.layout.cluster_name}
                case = "public" if number else "public-first"
                yield found("setup-link-stays", case, severity=severity, words=words, **data)
            elif number:  # Proxmox VE's own firewall rules open only the port of link 0
                yield found("setup-link-stays", **data)

    def _choose_pillar_files(self, state_tops: list[Path]) -> list[Path]:
        """Return the pillar files to delete, the top files first, and report the files that stay.

        Only files that setup has created and nobody has edited are deleted. A pillar file also stays while a
        top file of the administrator may name it, because an entry without its file breaks all states.
        """
        tops, unedited = self.site.list_tops(PILLAR_ROOTS), self.site.list_unedited()
        paths = [top for top in tops if top in unedited]
        others = [str(top) for top in tops if top not in unedited]
        others += [format_message("setup/top-of-pillar_roots")] * self.site.has_remote(PILLAR_ROOTS)
        if others:
            self.findings.append(found("setup-kept", path=others[0]))
        else:
            paths += [path for path in unedited if path not in [*tops, *state_tops]]
        for path in self.site.list_created():
            if path not in unedited and str(path) not in others[:1]:
                self.findings.append(found("setup-kept", "edited", path=str(path)))
        return paths

    def _clean_nodes(self, timed: list[str]) -> None:
        if self.announce(format_message("setup/unwatch")):
            off = {"corosync": {"watch": False}, "corosync_metrics": False}
            self._apply(self.minions, "corosync.watch,corosync.metrics", off)
        if timed and self.announce(format_message("setup/lift-timers")):
            self._apply(timed, "corosync.links", {"corosync": {lossy_links.KEY: False}})
        if self.announce(format_message("setup/open-firewall")):
            self.call_nodes(dict, "pve_firewall.remove")

    def _apply(self, minions: list[str], states: str, pillar: dict[str, Any]) -> None:
        call = ("state.apply", states, f"pillar={json.dumps(pillar)}", "test=False")
        for minion, rows in self.call_nodes(dict, *call, minions=minions).items():
            if failures := [row["comment"] for row in rows.values() if not row["result"]]:
                raise RunError(found("setup-node", minion=minion, function=states, words={"error": failures}))

    def _delete(self, paths: Iterable[Path]) -> None:
        for path in paths:
            if self.announce(format_message("setup/delete", path=str(path))):
                path.unlink()


def _require_unassigned(survey: list[NodeSurvey], own: Iterable[str] = ()) -> None:
    """Refuse if the nodes' top files assign states of this project, which would fail after the removal.

    :param own: The states to ignore, because setup's own top file assigns them and is about to be deleted.
    """
    assigned = {name for node in survey for name in node.states} - {*own}
    if states := sorted(name for name in assigned if name.partition(".")[0] == "corosync"):
        raise RunError(found("setup-in-use", states=states))


def _require_no_edit(cluster: Cluster, survey: list[NodeSurvey]) -> None:
    """Refuse if the state that removes the strict ping settings would also apply a pending pillar edit.

    That state gets the pillar as it is on the master now, which may be newer than the nodes' last refresh.
    """
    for node in survey:
        if not isinstance(node.pillar, dict):
            raise RunError(found("setup-in-use", "timers", minion=node.minion))
        pillars = (node.pillar, node.pillar | {lossy_links.KEY: True})
        goals = (cluster.toward(config.get_layout(), config.skip) for config in map(load_config, pillars))
        if all(plan.steps or errors(plan.findings) for plan in map(planner.plan, goals)):
            raise RunError(found("setup-in-use", "edit", cluster=cluster.layout.cluster_name))


def _list_down_timed_links(cluster: Cluster) -> list[int]:
    """Return the links with strict ping settings that were not seen connected between all running nodes."""
    running = [node for node in cluster.answered.values() if node.runs]
    down = {
        number
        for node, peer in itertools.permutations(running, 2)
        for number in node.slow_links
        if not node.seen(peer.name, number)
    }
    return sorted(down)
