"""The facts of nodes, as tests write them, as the product's own type."""

import dataclasses

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node, NodeError
from pve_corosync.cluster.responses import decode_error
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.layout import Layout, Link, Member
from pve_corosync.plan import planner
from pve_corosync.rules import all_rules

from tests.support.simulator import simulation


def as_error(error):
    """The error of a minion that returned a text, or that of a whole return event."""
    event = {"return": error} if isinstance(error, str) else error
    return NodeError(event["return"], decode_error(event).code)


def as_cluster(observed, layout=None, **how):
    """The cluster of ``{"nodes": {name: facts}, "silent": [name]}`` or of a simulated one, seen from a layout
    if one is given."""
    if isinstance(observed, simulation.Sim):
        observed = observed.observed()
    if isinstance(observed, Cluster):
        cluster = observed
    else:
        nodes = {name: Node(name, facts) for name, facts in (observed.get("nodes") or {}).items()}
        refusals = {name: as_error(error) for name, error in (observed.get("refusals") or {}).items()}
        cluster = Cluster(nodes, tuple(observed.get("silent") or ()), refusals)
    return cluster.toward(as_layout(layout), **how) if layout else cluster


def as_observed(cluster):
    """The reverse of ``as_cluster``; with ``refusals`` where there are some."""
    data = {"nodes": {name: node.facts for name, node in cluster.answered.items()}}
    data["silent"] = [*cluster.without_facts]
    if cluster.refusals:
        data["refusals"] = {name: error.text for name, error in cluster.refusals.items()}
    return data


def as_layout(data):
    """A layout of plain data, as tests change it."""
    if isinstance(data, Layout):
        return data
    nodes = {name: Member(**row) for name, row in data["nodes"].items()}
    links = {int(number): Link(**link) for number, link in data["links"].items()}
    return Layout(**data | {"nodes": nodes, "links": links})


def layouts_of(pillar):
    """All layouts of a pillar, resolved."""
    return load_config(pillar).layouts


def with_link(layout, number, **changes):
    """The layout with a link that is otherwise, e.g. optional."""
    link = dataclasses.replace(layout.links[number], **changes)
    return dataclasses.replace(layout, links=layout.links | {number: link})


def check(observed, layout, force=(), **how):
    """What the rules find on the way to a layout; ``how`` is for ``Cluster.toward``."""
    return all_rules.check(as_cluster(observed, layout, **how), force)


def plan_to(layout, observed, skip=(), strategy="live", **how):
    """The plan to a layout, or to one with ``{number: network}`` of a simulated cluster; ``how`` is for
    ``planner.plan``."""
    if isinstance(layout, dict) and "nodes" not in layout:
        layout = simulation.layout(layout, list(observed.daemons))
    return planner.plan(as_cluster(observed, layout, skip=skip, strategy=strategy), **how)
