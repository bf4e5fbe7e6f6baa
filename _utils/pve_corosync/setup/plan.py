"""Plans the changes of setup from its survey of the master and the nodes, or refuses the setup. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pve_corosync.api.errors import RunError
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config
from pve_corosync.setup.deployment import Deployment
from pve_corosync.setup.nodes import (
    ClusterSurvey,
    NodeSurvey,
    enclose,
    exclude_minions,
    group_clusters,
    is_disowned,
    read_cluster_name,
)
from pve_corosync.setup.site_files import FILE_ROOTS, PILLAR_ROOTS, Environment, Top

STATES = ("corosync", "corosync.watch", "corosync.minion")


@dataclass(frozen=True)
class SharedNames:
    """The administrator's files in one folder or backend that have the same paths as this project's."""

    place: str
    names: list[str]
    is_in_front: bool  #: whether Salt serves the administrator's files in place of this project's


@dataclass(frozen=True)
class MasterSurvey:
    """All that setup knows before its first change."""

    target: str
    nodes: list[NodeSurvey]
    offline: list[str]  #: the minions of the target that did not answer
    #: ``{minion: whether the master has accepted its key}``; empty unless a cluster member has not answered
    keys: dict[str, bool]
    present: Deployment
    wanted: Deployment
    is_loaded: bool  #: salt-master has started since this project's files on it were last written
    is_synced: bool  #: the master serves this release already, and every node that answered runs it
    shared: list[SharedNames]
    #: the nodes' pillar environments by name. The value is None if the master lacks that environment.
    pillar_environments: dict[str, Environment | None]
    state_environments: dict[str, Environment]


@dataclass(frozen=True)
class NewPillar:
    """A pillar to generate from the facts of a cluster's nodes."""

    minions: list[str]
    sls: str
    environment: str
    path: Path | None  #: where to write the file; None if the administrator must save it


@dataclass
class SetupPlan:
    """The changes of one setup, in their order, and what is left to the administrator."""

    restarts: bool  #: whether setup writes this project's files, and restarts the master
    syncs: bool
    pillars: list[NewPillar] = field(default_factory=list)
    tops: dict[Path, Top] = field(default_factory=dict)
    #: the minions to which a top file that setup writes assigns a pillar
    given_pillar: list[str] = field(default_factory=list)
    #: the minions to which a top file that setup writes assigns this project's states
    given_states: list[str] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    lacks_pillar: bool = False  #: whether the administrator must edit a file before some node gets its pillar
    #: whether a highstate would differ from applying exactly this project's states: a node has other states
    #: too, or the administrator must still add some of ours to a top file
    has_other_states: bool = False


def plan_setup(survey: MasterSurvey, protect: bool) -> SetupPlan:
    """Return the changes that setup must make.

    :raises RunError: Setup must refuse, and change nothing.
    :raises reader.LayoutError: ``protect`` is set, and an existing pillar is invalid.
    """
    restarts = survey.present != survey.wanted or not survey.is_loaded
    plan = SetupPlan(restarts, syncs=restarts or not survey.is_synced)
    if survey.offline:
        plan.findings.append(found("setup-skipped", minions=survey.offline))
    plan.findings += _check_shared_names(survey.shared)
    clusters = group_clusters(survey.nodes)
    _check_identities(clusters)
    _plan_fresh_nodes(plan, survey, clusters)
    for cluster in clusters:
        lacking = cluster.list_lacking()
        if len(lacking) == len(cluster.nodes):
            _check_environment(survey, cluster)
            _plan_pillar(plan, survey, cluster)
        elif lacking:
            _ask_for_pillar(plan, lacking)
        elif protect:
            load_config(cluster.nodes[0].pillar)
    foreign = {node.minion for cluster in clusters for node in cluster.list_lacking() if node.pillar}
    if foreign <= {*plan.given_pillar}:
        # Assign the states only if setup replaces the pillar of each node that now gets another cluster's
        # pillar. Otherwise a scheduled highstate would apply the states with that wrong pillar.
        _plan_states(plan, survey)
    return plan


def get_pillar_environment(node: NodeSurvey) -> str:
    """Return the environment in which to put a node's pillar.

    That is ``base`` for a node without a ``pillarenv``, which gets the pillar of all environments.
    """
    return node.pillarenv or "base"


def format_top(top: Top) -> list[str]:
    """Return the lines of a top file."""
    lines = []
    for environment, entries in top.items():
        is_plain = re.fullmatch(r"[a-z][\w./-]*", environment)
        lines.append(f"{environment}:" if is_plain else f"{environment!r}:")
        for pattern, names in entries.items():
            lines += ["  '{}':".format(pattern.replace("'", "''")), *(f"    - {name}" for name in names)]
    return lines


def _check_shared_names(shared: Sequence[SharedNames]) -> Iterator[Finding]:
    """Refuse if this project's files on the file server would hide the administrator's, or be hidden by code.

    Of two files with the same path, Salt serves only the first that it finds, which hides the other. Yield a
    finding, without refusing, where the administrator's files hide only files of this project that are not
    Salt modules.
    """
    for row in (row for row in shared if row.names):
        if "_runners/corosync.py" in row.names:
            raise RunError(found("setup-conflict", "installed", place=row.place))
        if not row.is_in_front or any(name.startswith("_") for name in row.names):
            raise RunError(found("setup-conflict", place=row.place, files=row.names))
        yield found("setup-hidden", place=row.place, files=row.names)


def _check_identities(clusters: Sequence[ClusterSurvey]) -> None:
    """Refuse if two clusters would be taken for one: they share their name, or a pillar."""
    for cluster in clusters:
        own_pillars = [node.pillar for node in cluster.nodes if cluster.is_named_in(node.pillar)]
        for other in (other for other in clusters if other is not cluster):
            if other.name == cluster.name:
                raise RunError(found("setup-node", "namesake", cluster=cluster.name, minions=other.minions))
            if any(other.is_named_in(pillar) for pillar in own_pillars):
                raise RunError(found("setup-node", "merged", minions=cluster.minions, cluster=other.name))
        for node in cluster.list_lacking():
            if read_cluster_name(node.pillar) == cluster.name:
                raise RunError(found("setup-node", "namesake", cluster=cluster.name, minions=cluster.minions))


def _plan_fresh_nodes(plan: SetupPlan, survey: MasterSurvey, clusters: Sequence[ClusterSurvey]) -> None:
    """Ask the administrator to assign a pillar to each node that is in no cluster and has no pillar.

    Such a node needs the pillar of the cluster that it should join. If no node has a pillar, setup refuses.
    """
    members = {minion for cluster in clusters for minion in cluster.minions}
    fresh = [node for node in survey.nodes if node.minion not in members and node.pillar is None]
    if fresh and all(node.pillar is None for node in survey.nodes):
        raise RunError([found("adopt-stopped", "fresh", node=node.name) for node in fresh])
    if fresh:
        _ask_for_pillar(plan, fresh)


def _ask_for_pillar(plan: SetupPlan, nodes: Sequence[NodeSurvey]) -> None:
    plan.findings.append(found("setup-edit", "some", minions=[node.minion for node in nodes]))
    plan.lacks_pillar = True


def _check_environment(survey: MasterSurvey, cluster: ClusterSurvey) -> None:
    """Refuse unless all nodes of a cluster use the same pillar environment, and the master has it."""
    names = sorted(set(map(get_pillar_environment, cluster.nodes)))
    if len(names) > 1 or survey.pillar_environments[names[0]] is None:
        case = "environments" if len(names) > 1 else "environment"
        raise RunError(found("setup-node", case, minions=cluster.minions, environments=names))


def _check_adoption(survey: MasterSurvey, cluster: ClusterSurvey, file: str) -> None:
    """Refuse to generate a cluster's pillar if a member does not answer, or a surveyed machine is no member.

    The pillar is generated from the networks that the machines report.
    """
    if doubtful := [node.minion for node in cluster.nodes if is_disowned(node, cluster.nodes)]:
        words = {"cluster": cluster.name, "pattern": exclude_minions(survey.target, doubtful)}
        raise RunError(found("setup-target", "unlisted", target=survey.target, minions=doubtful, words=words))
    if absent := cluster.list_absent():
        raise RunError([_explain_absence(survey, cluster, name, file) for name in absent])


def _explain_absence(survey: MasterSurvey, cluster: ClusterSurvey, node: str, file: str) -> Finding:
    """Return a finding on why a member did not answer, judged by the minion key that has the node's name.

    If there is no such key, the reason may be unknown, because a minion id need not match the node's name.
    """
    answering = {node.minion for node in survey.nodes}
    minions = sorted(minion for minion in survey.keys.keys() - answering if minion.partition(".")[0] == node)
    if offline := [minion for minion in minions if minion in survey.offline]:
        case, minions = "offline", offline
    elif minions:
        case = "unmatched" if survey.keys[minions[0]] else "unaccepted"
    else:
        case = "unknown" if survey.offline else "keyless"
    words = {"cluster": cluster.name, "minion": "".join(minions[:1]), "target": survey.target}
    words["otherwise"] = format_message("adopt-without", node=node, file=file)
    return found("adopt-silent", case, node=node, words=words)


def _plan_pillar(plan: SetupPlan, survey: MasterSurvey, cluster: ClusterSurvey) -> None:
    """Plan a cluster's pillar file, and the top file entry that gives its nodes this pillar and no other.

    If setup may not write the top file, the plan gets a finding that asks the administrator for the edit.
    """
    name = get_pillar_environment(cluster.nodes[0])
    environment = survey.pillar_environments[name] or Environment()
    sls = _plan_pillar_file(plan, survey, cluster, name, environment)
    others = sorted({str(read_cluster_name(node.pillar)) for node in cluster.nodes if node.pillar})
    # If some minions are offline and the master may manage another cluster, they may belong to that cluster.
    # The top file entry then lists this cluster's minions by name, in place of setup's target.
    pattern = _choose_pattern(survey, cluster.nodes, bool(survey.offline and (others or sls != "corosync")))
    exclusion = f"and not {enclose(pattern)}"
    top = _get_own_top(plan, environment)
    # Ask the administrator for the edit if setup may not write the top file. Ask also if the nodes get
    # another cluster's pillar from an entry outside setup's own top file, because setup cannot exclude them
    # from that entry.
    if top is None or not environment.top or (others and name not in (environment.own_top or ())):
        words = {"exclusion": exclusion, "others": others, "minions": cluster.minions}
        case = "foreign" if others else ""
        plan.findings.append(_ask_for_top(PILLAR_ROOTS, environment, {name: {pattern: [sls]}}, case, words))
        plan.lacks_pillar = True
        return
    if others:
        top = top | {name: {f"{enclose(old)} {exclusion}": rows for old, rows in top[name].items()}}
    plan.tops[environment.top] = _add_entry(top, name, pattern, [sls])
    plan.given_pillar += cluster.minions


def _plan_pillar_file(
    plan: SetupPlan, survey: MasterSurvey, cluster: ClusterSurvey, name: str, environment: Environment
) -> str:
    """Return the SLS of a cluster's pillar, and plan to generate it unless it exists."""
    taken = {*environment.pillars, *(pillar.sls for pillar in plan.pillars if pillar.environment == name)}
    # Use the SLS name "corosync" for a new pillar only if the environment has a local root. Otherwise the
    # pillar may come from Git, and have a corosync.sls that setup cannot see.
    is_free = environment.root and "corosync" not in taken
    is_own = cluster.is_named_in(environment.pillars.get("corosync"))
    sls = "corosync" if is_free or is_own else "corosync-" + re.sub(r"\W", "-", cluster.name)
    present = environment.pillars.get(sls)
    if reader.map_minions(present) and not cluster.is_named_in(present):
        raise RunError(found("setup-node", "namesake", cluster=cluster.name, minions=cluster.minions))
    if sls not in taken:
        path = environment.root and environment.root / f"{sls}.sls"
        _check_adoption(survey, cluster, str(path or f"{sls}.sls"))
        plan.pillars.append(NewPillar(cluster.minions, sls, name, path))
    return sls


def _plan_states(plan: SetupPlan, survey: MasterSurvey) -> None:
    """Plan the top file entries that assign this project's states, in each environment whose nodes lack any.

    If setup may not write the top file, the plan gets a finding that asks the administrator for the edit.
    """
    for name, environment in survey.state_environments.items():
        nodes = [node for node in survey.nodes if node.environment == name]
        missing = [state for state in STATES if any(state not in node.states for node in nodes)]
        pattern = _choose_pattern(survey, nodes)
        top = _get_own_top(plan, environment)
        if missing and top is not None and environment.top:
            plan.tops[environment.top] = _add_entry(top, name, pattern, STATES)
            plan.given_states += [node.minion for node in nodes]
        elif missing:
            plan.findings.append(_ask_for_top(FILE_ROOTS, environment, {name: {pattern: missing}}))
            plan.has_other_states = True
    plan.has_other_states |= any(node.states - {*STATES} for node in survey.nodes)


def _choose_pattern(survey: MasterSurvey, nodes: Sequence[NodeSurvey], is_exact: bool = False) -> str:
    """Return the pattern for a top file entry that covers these nodes.

    That is setup's target, which also matches nodes that are added later. If the target matches other nodes
    than these, the pattern lists the minions by name.

    :param is_exact: Whether to list the minions by name in any case.
    """
    is_whole = len(nodes) == len(survey.nodes) and not is_exact
    return survey.target if is_whole else f"L@{','.join(node.minion for node in nodes)}"


def _get_own_top(plan: SetupPlan, environment: Environment) -> Top | None:
    """Return the top file with the entries planned so far; None if setup may not write it."""
    return plan.tops.get(environment.top, environment.own_top) if environment.top else None


def _add_entry(top: Top, environment: str, pattern: str, names: Sequence[str]) -> Top:
    entries = top.get(environment, {})
    return top | {environment: entries | {pattern: [*dict.fromkeys([*entries.get(pattern, ()), *names])]}}


def _ask_for_top(
    kind: str, environment: Environment, top: Top, case: str = "", words: Mapping[str, object] | None = None
) -> Finding:
    path = str(environment.top or format_message(f"setup/top-of-{kind}"))
    return found("setup-edit", case, path=path, lines=format_top(top), words=words)
