"""The step that leaves one link. Pure.

No guard is left then, and no failover can start while a run holds the nodes. So nobody waits long for that
step once its link has failed.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from pve_corosync import conf
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality

#: seconds after which those who wait for the step check its link.
LAST_LINK_S = 5.0


def leaves_one_link(step: Mapping[str, Any]) -> bool:
    """Return whether a step removes all links but one, which has been connected since an earlier step."""
    only_removes = step["act"] == "cluster" and bool(step.get("remove")) and not step.get("add")
    return only_removes and len(conf.parse(step["conf"]).links()) == 1


def has_last_link_failed(step: Mapping[str, Any], observed: Cluster, nodes: Collection[str]) -> bool:
    """Return whether a step leaves one link, and that is unstable, or down between some of these nodes."""
    rows = [links for name in nodes for peer, links in observed.node(name).links.items() if peer in nodes]
    is_down = not all(any(links.values()) for links in rows)
    return leaves_one_link(step) and (is_down or bool(quality.list_disturbing_paths(observed)))
