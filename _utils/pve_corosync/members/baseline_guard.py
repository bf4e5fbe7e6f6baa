"""Recording which resources work before a node's reboot, and waiting until they work again."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any, get_args

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import found
from pve_corosync.members.baseline import (
    Baseline,
    Kind,
    Resource,
    Shortfall,
    Survey,
    dump_baseline,
    extend_baseline,
    load_baseline,
)
from pve_corosync.members.procedure import Procedure, Stopped
from pve_corosync.members.ready_guests import GUESTS_SCHEMA, HA_SCHEMA
from pve_corosync.messages import format_message
from pve_corosync.run.survey import Purpose, complete_facts
from pve_corosync.tools import storage

#: the event in the run's journal that stores the *baseline*: the resources (HA services, guests, storages,
#: interfaces and networks) that work before a node's reboot.
NOTED = "baseline"
#: the finding code that the operator can force, to continue although a resource that worked before a node's
#: reboot does not work again.
LOST = "reboot-lost"
#: seconds to wait for a node's report on its storages, guests or HA services.
ASK_S = storage.MAX_STATUS_S + 15
#: seconds between two checks of whether the resources that worked before a reboot work again.
PAUSE_S = 3.0
#: seconds that the run still waits for a storage, guest or other resource that worked before the reboot, if
#: the operator has chosen to go on without it (``force=reboot-lost``).
FORCED_S = 60
EVERYTHING: Collection[Kind] = get_args(Kind)
#: the kinds of resources that must work on a rebooted node before its guests move back.
INFRASTRUCTURE: Collection[Kind] = ("storage", "interface", "network")
STATES_SCHEMA = {response_schemas.text: response_schemas.flag}


class BaselineGuard:
    """The baseline of one reboot command: the resources that it has seen working, and requires again.

    :param journal: The journal lines of earlier, interrupted runs of the same command.
    :param patience: The timeout of each wait, in seconds.
    """

    def __init__(self, run: Procedure, journal: Iterable[dict], patience: float) -> None:
        self.run = run
        self.patience = patience
        self.baseline: Baseline = {}
        #: storages, guests and other resources that worked before a reboot and no longer do, and whose loss
        #: the operator has accepted with ``force``
        self.accepted: set[Resource] = set()
        #: nodes whose reboot goes ahead although some of their resources could not be checked before it
        self.unchecked: set[str] = set()
        for row in journal:
            if row["event"] == NOTED:
                self.baseline = load_baseline(row["working"])
                self.unchecked = set(row.get("unchecked", ()))
            elif row["event"] == "reboot begins":
                # Earlier releases do not journal all that works before a reboot (the baseline). They only
                # list the node's active storages, in the event "reboot begins".
                storages = {Resource("storage", name, row["node"]): 1 for name in row.get("storages", ())}
                self.baseline = {**storages, **self.baseline}

    def note(self, node: str) -> None:
        """Add the resources that work now to the baseline, before a node is evacuated or rebooted.

        The resources that are already in the baseline must still work.

        :raises Stopped: Such a resource does not recover, or some resources cannot be checked.
        """
        survey = self._survey(node, EVERYTHING)
        self.unchecked.discard(node)
        # Guests outside HA stay in the baseline only for the reboot of their own node. If such a guest is
        # stopped later, the run cannot know whether the operator has stopped it.
        self.baseline = {row: amount for row, amount in self.baseline.items() if row.kind != "guest"}
        for (kind, name), error in survey.errors.items():
            if name in (node, ""):
                self._report_unknown(kind, node, error)
        if self._list_shortfalls(survey, EVERYTHING):
            self.demand(node)
        self.baseline = extend_baseline(self.baseline, survey)
        self.run.backend.write_journal(
            NOTED, node=node, working=dump_baseline(self.baseline), unchecked=sorted(self.unchecked)
        )

    def list_storages(self, node: str) -> list[str]:
        """Return the names of a node's storages that are active in the baseline."""
        return sorted(row.name for row in self.baseline if (row.kind, row.node) == ("storage", node))

    def demand(self, node: str, kinds: Collection[Kind] = EVERYTHING) -> None:
        """Wait until the resources of the given kinds that worked before the reboot work again.

        Resources are HA services, guests, storages, interfaces and networks.

        :param node: The node whose reboot is under way. Guests outside HA are checked only there.
        :raises Stopped: A resource does not recover in time, and ``reboot-lost`` is not forced.
        """
        is_forced = LOST in self.run.request.force
        deadline = self.run.backend.elapsed() + (min(FORCED_S, self.patience) if is_forced else self.patience)
        started = self.run.backend.elapsed()
        announced = ""
        while shortfalls := self._list_shortfalls(self._survey(node, kinds), kinds):
            is_late = self.run.backend.elapsed() >= deadline
            if lost := [row for row in shortfalls if is_late or row.is_final]:
                missing = _describe_shortfalls(lost)
                self.run.record_act(node, format_message("reboot/as-before"), started, missing)
                if not is_forced:
                    raise Stopped(format_message("reboot/lost", missing=missing))
                self._accept(node, lost, missing)
                if lost == shortfalls:
                    return
                continue
            missing = _describe_shortfalls(shortfalls)
            if missing != announced:
                announced = missing
                self.run.backend.report_progress(format_message("reboot/until-as-before", missing=missing))
            self.run.backend.sleep(PAUSE_S)
        self.run.record_act(node, format_message("reboot/as-before"), started)

    def _list_shortfalls(self, survey: Survey, kinds: Collection[Kind]) -> list[Shortfall]:
        nodes = ("", *self.run.request.nodes)
        demanded = {
            resource: amount
            for resource, amount in self.baseline.items()
            if resource.kind in kinds and resource.node in nodes and resource not in self.accepted
        }
        return survey.list_shortfalls(demanded)

    def _accept(self, node: str, shortfalls: Sequence[Shortfall], missing: str) -> None:
        self.accepted.update(row.resource for row in shortfalls)
        lost = [row.resource.name for row in shortfalls]
        finding = found(LOST, node=node, lost=lost, words={"missing": missing})
        self.run.mark_forced([finding])
        self.run.add_findings(finding)

    def _report_unknown(self, kind: Kind, node: str, error: str) -> None:
        """Raise :class:`Stopped` because one kind of resource could not be checked.

        If ``reboot-unread`` is forced, only mark the node as unchecked and print a progress line.
        """
        text = format_message(f"reboot/unknown-{kind}", node=node, error=error)
        if "reboot-unread" not in self.run.request.force:
            raise Stopped(format_message("reboot/unknown/force", text=text))
        self.unchecked.add(node)
        self.run.backend.report_progress(text)

    def _survey(self, node: str, kinds: Collection[Kind]) -> Survey:
        """Return the state of all networks, interfaces and storages, and optionally of the guests.

        If ``kinds`` includes ``service``, the survey also has HA's services and the guests of ``node``.
        """
        survey = Survey()
        cluster = self._observe_networks()
        survey.add_networks(cluster)
        reachable = [name for name in self.run.request.nodes if name in cluster.answered]
        for name in self.run.request.nodes:
            if name in reachable:
                survey.add_interfaces(cluster.node(name))
            else:
                error = format_message("reboot/unreachable", node=name)
                survey.errors["interface", name] = survey.errors["storage", name] = error
        states, errors = self.run.ask(reachable, "corosync.storage_states", {}, ASK_S, form=STATES_SCHEMA)
        survey.errors.update({("storage", name): error for name, error in errors.items()})
        for name, storages in states.items():
            survey.add_storages(name, storages)
        if "service" in kinds and node in reachable:
            self._survey_guests(survey, node, cluster.node(node).ha)
        elif "service" in kinds:
            survey.errors["service", ""] = survey.errors["guest", node] = survey.errors["interface", node]
        return survey

    def _observe_networks(self) -> Cluster:
        """Return the cluster with pings on every network.

        The usual check does not ping unused networks while the cluster is healthy.
        """
        run = self.run
        observed = run.observe_active_layout()
        return run.request.view(complete_facts(run.request, run.backend, observed, Purpose.INVENTORY))

    def _survey_guests(self, survey: Survey, node: str, ha_facts: dict[str, Any]) -> None:
        reports, errors = self.run.ask([node], "ha_manager.at_reboot", {}, ASK_S, form=HA_SCHEMA)
        if errors and ha_facts.get("configured") is not False:
            survey.errors["service", ""] = errors[node]
        elif not errors and not reports[node].get("disarmed"):
            # Add HA's services only while HA is armed. Otherwise their states do not show which guests run.
            survey.add_services(reports[node]["states"])
        guests, errors = self.run.ask([node], "pve_guests.list", {}, ASK_S, form=GUESTS_SCHEMA)
        if errors:
            survey.errors["guest", node] = errors[node]
        else:
            managed = {*(ha_facts.get("resources") or ()), *survey.service_states}
            survey.add_guests(node, guests[node], managed)


def _describe_shortfalls(shortfalls: Iterable[Shortfall]) -> str:
    return "; ".join(dict.fromkeys(map(_describe_shortfall, shortfalls)))


def _describe_shortfall(shortfall: Shortfall) -> str:
    kind, name, node = shortfall.resource
    if shortfall.now is None:
        return format_message(f"reboot/unknown-{kind}", node=node, error=shortfall.detail)
    key = "reboot/lost-service/error" if shortfall.is_final else f"reboot/lost-{kind}"
    values = {"state": shortfall.detail, "before": shortfall.before, "now": shortfall.now}
    return format_message(key, name=name, node=node, **values)
