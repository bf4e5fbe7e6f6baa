"""The sequence of ``corosync_master.remove``. The nodes come first, while they have code and pillar."""

from __future__ import annotations

import itertools
import json
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pve_corosync import addresses
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import is_active
from pve_corosync.cluster.layouts.pinned_layout import find_pin
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import lossy_links
from pve_corosync.setup.deployment import Deployment
from pve_corosync.setup.master_change import MasterChange, list_clusters
from pve_corosync.setup.site_files import FILE_ROOTS, PILLAR_ROOTS


class Removal(MasterChange):
    """Takes this project off a master and its nodes."""

    def run(self) -> list[str]:
        if not self.disk.link.exists() and not self.disk.drop_in.exists():
            return [format_message("setup/by-hand")]
        self.require_idle()
        self.find_nodes()
        answers = self.call_nodes(dict, "corosync.fleet_facts")
        has_timers = self._check_clusters(answers)
        self._unassign_states()
        self._clean_nodes(has_timers)
        self._unassign_pillar()
        self.announce(
            format_message("setup/delete", path=[str(self.disk.link.parent), str(self.disk.drop_in)])
        )
        if self.announce(format_message("setup/restart")):
            self.deploy(Deployment())
            self.site.drop_record()
        if self.announce(format_message("setup/unsync", minions=self.minions)):
            self.call_nodes(dict, "saltutil.sync_all")
            return [format_message("setup/uninstall")]
        command = f"salt-call --local corosync_master.remove {shlex.quote(self.target)}"
        return [format_message("setup/do-it", command=command)]

    def _check_clusters(self, answers: dict[str, dict]) -> bool:
        """Refuse if something would stay that only this project can undo; return whether timers must go."""
        has_timers = False
        names = set()
        for config, cluster in list_clusters(answers):
            name = cluster.layout.cluster_name
            names.add(name)
            if absent := sorted(cluster.layout.nodes.keys() - cluster.answered.keys() - {*config.skip}):
                raise RunError(found("setup-in-use", "absent", cluster=name, nodes=absent))
            is_timed = any(node.slow_links for node in cluster.answered.values())
            is_quorate = all(node.quorate for node in cluster.answered.values())
            # the run that lifts the timers would also apply an edit of the links
            has_edit = is_timed and not is_active(cluster, cluster.layout)
            if find_pin(config, cluster) or has_edit or not is_quorate:
                raise RunError(found("setup-in-use", "layout", cluster=name))
            # it may be lossy: without its timers Corosync would return to it, and writes would stall
            if links := _list_down_timed_links(cluster):
                raise RunError(found("setup-in-use", "down", cluster=name, link=links[0]))
            has_timers |= is_timed
            self.findings += _check_ports(cluster)
        for minion, answer in answers.items():
            if not answer["pillar"] and Node(minion, answer["facts"]).slow_links:
                raise RunError(found("setup-in-use", "timers", minion=minion))
        managed = {row["cluster"] for row in self.cli.run("corosync.about")["nodes"].values()}
        if others := sorted(managed - names):
            raise RunError(found("setup-in-use", "others", clusters=others))
        return has_timers

    def _unassign_states(self) -> None:
        """Delete setup's own top file; refuse if another one names the states."""
        top = self.site.find_top(FILE_ROOTS)
        if top and top in self.site.list_unedited():
            self._delete(top)
            if self.test:
                return
        assigned = set[str]().union(*self.read_tops())
        if states := sorted(name for name in assigned if name.partition(".")[0] == "corosync"):
            raise RunError(found("setup-in-use", states=states))

    def _clean_nodes(self, has_timers: bool) -> None:
        if self.announce(format_message("setup/unwatch")):
            off = {"corosync": {"watch": False}, "corosync_metrics": False}
            self._apply("corosync.watch,corosync.metrics", off)
        if has_timers and self.announce(format_message("setup/lift-timers")):
            self._apply("corosync.links", {"corosync": {lossy_links.KEY: False}})
        if self.announce(format_message("setup/open-firewall")):
            self.call_nodes(dict, "pve_firewall.remove")

    def _apply(self, states: str, pillar: dict[str, Any]) -> None:
        results = self.call_nodes(dict, "state.apply", states, f"pillar={json.dumps(pillar)}", "test=False")
        for minion, rows in results.items():
            if failures := [row["comment"] for row in rows.values() if not row["result"]]:
                raise RunError(found("setup-node", minion=minion, function=states, words={"error": failures}))

    def _unassign_pillar(self) -> None:
        """Delete the unedited files, unless a top file stays: an entry without a file breaks all states."""
        top = self.site.find_top(PILLAR_ROOTS)
        unedited = [path for path in self.site.list_unedited() if path != self.site.find_top(FILE_ROOTS)]
        if top and top not in unedited:
            self.findings.append(found("setup-kept", path=str(top)))
            return
        for path in sorted(unedited, key=lambda path: path != top):
            self._delete(path)

    def _delete(self, path: Path) -> None:
        if self.announce(format_message("setup/delete", path=str(path))):
            path.unlink()


def _list_down_timed_links(cluster: Cluster) -> list[int]:
    """Return the links that have the timers, and were not seen connected between all running nodes."""
    running = [node for node in cluster.answered.values() if node.runs]
    down = {
        number
        for node, peer in itertools.permutations(running, 2)
        for number in node.slow_links
        if not node.seen(peer.name, number)
    }
    return sorted(down)


def _check_ports(cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning if links stay that this project's firewall rules have opened or shielded."""
    running = {
        number for node in cluster.answered.values() if node.manages_firewall for number in node.running
    }
    for number, link in cluster.links.items():
        is_public = not all(map(addresses.private, link.addresses.values()))
        if number in running and (number or is_public):  # Proxmox VE's own rules open only link 0
            yield found("setup-link-stays", "public" if is_public else "", link=number, network=link.network)
