"""What a reboot does to the node's guests, and whether HA resets other nodes meanwhile. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from pve_corosync import commands
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.ha_services import MOVING
from pve_corosync.cluster.quorum_loss import Loss
from pve_corosync.findings import Finding
from pve_corosync.members import ha_reboot
from pve_corosync.members.ready_check import Check, NodeChecks
from pve_corosync.messages import format_message

#: the schema of the result of ``pve_guests.list``: a node's guests by VMID.
GUESTS_SCHEMA = {
    response_schemas.text: {
        "kind!": response_schemas.one_of("vm", "ct"),
        "name!": response_schemas.text,
        "runs! onboot!": response_schemas.flag,
        "ids": [response_schemas.text],
    }
}
#: the schema of the result of ``ha_manager.at_reboot``.
HA_SCHEMA = {
    "policy! disarmed": response_schemas.text,
    "maintenance!": response_schemas.flag,
    "services! unsettled states!": {response_schemas.text: response_schemas.text},
    "stuck barred unchecked failed kept_free": [response_schemas.text],
    "obstacles": {response_schemas.text: [response_schemas.text]},
}
#: the shutdown policy with which HA moves its guests away.
MIGRATE = "migrate"
#: the disarm mode in which the operator may manage HA's guests by hand. The other mode is ``freeze``.
IGNORE = "ignore"
#: if more guests than this must leave a node, one command that moves them all is suggested, instead of one
#: for each guest.
MAX_SINGLE_MIGRATIONS = 4


class Stage(Enum):
    """When the readiness is checked. Before the evacuation, a check can only predict what HA will do."""

    #: the check precedes a reboot by hand, where nothing verifies that the guests have left the node
    NO_RUN = auto()
    #: a reboot run checks before HA moves the guests away, and checks the readiness again afterwards
    BEFORE_EVACUATION = auto()
    AFTER_EVACUATION = auto()


@dataclass(frozen=True)
class Guest:
    vmid: str
    kind: str  #: ``vm``, or ``ct`` for a container
    name: str
    runs: bool
    onboot: bool  #: whether the guest starts when the node boots
    ids: Sequence[str] | None = None  #: the guest's SMBIOS UUID and MAC addresses

    @property
    def service(self) -> str:
        """The guest's HA service id."""
        return f"{self.kind}:{self.vmid}"


@dataclass(frozen=True)
class HaOnNode:
    """A node's HA state, from ``ha_manager.at_reboot``."""

    policy: str  #: HA's shutdown policy in datacenter.cfg, such as ``migrate``
    maintenance: bool
    services: Mapping[str, str]  #: ``{service, such as vm:100: HA state}`` of the services on the node
    #: ``{service: HA state}`` of the services that HA is still starting on the node or moving to it; None if
    #: the node did not report them
    unsettled: Mapping[str, str] | None
    stuck: Sequence[str] | None  #: services that HA cannot move to any other node
    #: ``freeze`` or ``ignore`` if HA is disarmed or about to be; else "" or None
    disarmed: str | None
    obstacles: Mapping[str, Sequence[str]] | None  #: ``{service: reasons why it cannot migrate}``
    barred: Sequence[str] | None  #: services for which HA may find no node that can take them
    unchecked: Sequence[str] | None  #: services whose migration check Proxmox VE did not answer
    failed: Sequence[str] | None  #: the node's services in HA's state ``error``
    #: the nodes, apart from this one, that are in maintenance mode, so that HA keeps them free of guests
    kept_free: Sequence[str] | None


@dataclass(frozen=True)
class GuestChecks(NodeChecks):
    """The checks of guests and HA; a field that the node could not read is None."""

    guests: list[Guest] | None
    ha: HaOnNode | None
    replicas: Mapping[str, str]  #: ``{vmid: the target node of one of its replication jobs}``
    maintenance: bool  #: whether the run uses maintenance mode to move HA's guests away first
    disarms: bool  #: whether HA is armed, and every member's pve-ha-manager has a command to disarm it
    stage: Stage

    @property
    def needs_evacuation(self) -> bool:
        """Whether HA must move its guests off the node.

        A run has HA do that before the reboot, instead of during the node's shutdown.
        """
        ha = self.ha
        if self.maintenance or not ha or ha.disarmed:
            return self.maintenance
        return bool(ha.services or self._list_running_under_ha()) and (ha.maintenance or ha.policy == MIGRATE)

    def list_manual_steps(self, findings: list[Finding]) -> tuple[str, ...]:
        """Return the commands for a reboot with manual HA steps, if HA is what blocks the reboot."""
        codes = {item["code"] for item in findings}
        others = [name for name in self.cluster.answered if name != self.node.name]
        fence = "reboot-fence" in codes
        if not others or not (fence or self._list_running_under_ha() and "reboot-guests" in codes):
            return ()
        if fence and not self.disarms:
            return ()
        member = self.cluster.layout.minion(others[0])
        force = sorted(codes & {"reboot-quorum"})
        return tuple(ha_reboot.list_manual_commands(self.node.name, member, fence, force))

    def check_fencing(self, loss: Loss | None) -> Check:
        """Check that the reboot does not make a node with armed HA lose quorum, which would reset it."""
        armed = [name for name, node in self.cluster.members.items() if name != self.node.name and node.armed]
        fenced = [name for name in armed if loss is None or name in loss.losers]
        if fenced and self.maintenance:
            return Check("HA", format_message("ready-ha-disarmed", node=self.node.name))
        if fenced:
            return self._fail("HA", "reboot-fence", nodes=fenced)
        losers = loss.losers if loss else ()
        if unread := [name for name in losers if self.cluster.node(name).ha.get("armed") is None]:
            return self._fail("HA", "reboot-unread", "watchdog", members=unread)
        return Check("HA", format_message("ready-ha-armed" if armed else "ready-ha-idle", nodes=armed))

    def list_running(self) -> list[Guest]:
        return [guest for guest in self.guests or () if guest.runs]

    def check_guests(self) -> Iterator[Check]:
        """Check that no guest stops with the node."""
        running = self.list_running()
        managed = self._list_running_under_ha()
        unmanaged = [guest for guest in running if guest not in managed]
        ha = self.ha
        if self.guests is None:
            yield self._fail_unread("guests", "guests")
        elif not running:
            key = "ready-guests-maintenance" if ha and ha.maintenance else "ready-guests-none"
            yield Check("guests", format_message(key, node=self.node.name))
        if not ha and self.node.ha.get("configured") is not False:
            yield self._fail_unread("guests of HA", "ha")
        names = _format_guests(managed)
        disarmed = ha.disarmed if ha else (self.node.disarmed or {}).get("mode")
        if ha and not names and (self.guests is None or disarmed == IGNORE):
            names = list(ha.services)
        # Refuse the reboot if the node has guests of a disarmed HA, which neither moves them nor stops them.
        if names and disarmed:
            yield self._fail("guests", "reboot-ha", disarmed, guests=names)
        elif names:
            yield from self._check_ha_guests(managed, names)
        if unmanaged:
            not_onboot = [guest.vmid for guest in unmanaged if not guest.onboot]
            names = _format_guests(unmanaged)
            variant = "off" if not_onboot else ""
            params = {"moves": "; ".join(self._list_migration_commands(unmanaged))}
            yield self._fail("guests", "reboot-guests", variant, params, guests=names, off=not_onboot)

    def check_master(self, ids: Collection[str]) -> Check | None:
        """Check that the Salt master survives the reboot. Return None if it is no guest of this node.

        For a reboot by hand, the check only notes that the master would stop, and never fails.

        :param ids: The SMBIOS UUID and the MAC addresses of the master's machine.
        """
        guest = next((guest for guest in self.list_running() if set(guest.ids or ()) & set(ids)), None)
        if not guest:
            return None
        params = {"guest": _describe_guests([guest])[0], "moves": self._list_migration_commands([guest])[0]}
        if guest.kind == "vm" and guest in self._list_running_under_ha() and self.needs_evacuation:
            return Check("master", format_message("ready-master/moves", **params))
        if self.stage is Stage.NO_RUN:
            return Check("master", format_message("ready-master", **params))
        return self._fail("master", "reboot-master", "guest", params)

    def list_unchecked(self) -> list[str]:
        """Return a note that the evacuation of HA's guests is only predicted, for a reboot by hand.

        The note recommends ``corosync.reboot``, which verifies that the guests have left.
        """
        managed = _describe_guests(self._list_running_under_ha())
        if self.stage is Stage.NO_RUN and managed and self.needs_evacuation:
            command = commands.command("reboot", self.node.name)
            return [format_message("ready-unchecked", guests=managed, command=command)]
        return []

    def _list_running_under_ha(self) -> list[Guest]:
        managed = set(self.node.ha.get("resources") or ())
        if self.ha:
            managed.update(self.ha.services)
        return [guest for guest in self.list_running() if guest.service in managed]

    def _check_ha_guests(self, managed: list[Guest], names: list[str]) -> Iterator[Check]:
        """Check that armed HA moves its guests away instead of stopping them, or has done so."""
        ha = self.ha
        if failed := [guest.service for guest in managed if ha and guest.service in (ha.failed or ())]:
            yield self._fail("guests", "reboot-ha", "error", guests=failed)
        elif self.stage is Stage.AFTER_EVACUATION:
            yield self._fail("guests", "reboot-ha", "remains", guests=names)
        elif ha and not (self.maintenance or ha.maintenance or ha.policy == MIGRATE):
            params = {"described": _describe_guests(managed) or names}
            yield self._fail("guests", "reboot-guests", "ha", params, guests=names)
        elif ha:
            yield from list(self._list_objections(ha)) or [self._describe_move(ha, managed, names)]

    def _list_objections(self, ha: HaOnNode) -> Iterator[Check]:
        """Yield failed checks for the reasons why HA may be unable to move all its guests off the node.

        If a guest can move to no other node, only that reason is reported. Reasons that leave a doubt, such
        as an unanswered migration check, count only outside a reboot run.
        """
        if ha.stuck:
            others = [name for name in ha.kept_free or () if name in self.cluster.with_quorum]
            variant = "no-target" if others else "stuck"
            yield self._fail("guests", "reboot-ha", variant, {"others": others}, guests=list(ha.stuck))
            return
        for service, obstacles in (ha.obstacles or {}).items():
            variant = "container" if service.startswith("ct:") else ""
            yield self._fail("guests", "reboot-unmovable", variant, guests=[service], obstacles=obstacles)
        if self.stage is not Stage.NO_RUN:
            return
        if ha.barred:
            yield self._fail("guests", "reboot-unmovable", "rules", guests=list(ha.barred))
        elif ha.maintenance and ha.services and not self.list_moving():
            yield self._fail("guests", "reboot-unmovable", "maintenance", guests=list(ha.services))
        if ha.unchecked:
            yield self._fail("guests", "reboot-unread", "migration", guests=list(ha.unchecked))

    def _describe_move(self, ha: HaOnNode, managed: list[Guest], names: list[str]) -> Check:
        key = "ready-guests-migrate/unchecked" if ha.unchecked else "ready-guests-migrate"
        text = format_message(key, guests=names, unchecked=ha.unchecked or ())
        if containers := [guest for guest in managed if guest.kind == "ct"]:
            text = format_message("ready-guests-restart", text=text, guests=_describe_guests(containers))
        return Check("guests", text)

    def _list_migration_commands(self, guests: list[Guest]) -> list[str]:
        """Return the commands that move guests, each to the node that has its replica if there is one.

        More than :data:`MAX_SINGLE_MIGRATIONS` guests get one command, which moves all to the first other
        node with quorum. If there is no such node, only the programs are named.
        """
        others = [
            name for name, other in self.cluster.members.items() if name != self.node.name and other.quorate
        ]
        if not others:
            return ["qm migrate, pct migrate"]
        # For many guests, suggest one command that moves them all (``migrateall`` in PVE/API2/Nodes.pm).
        if len(guests) > MAX_SINGLE_MIGRATIONS:
            options = "--with-local-disks 1 --maxworkers 1"
            return [f"pvesh create /nodes/{self.node.name}/migrateall --target {others[0]} {options}"]
        replicas = self.replicas
        templates = {
            "vm": "qm migrate {} {} --online --with-local-disks",
            "ct": "pct migrate {} {} --restart",
        }
        return [
            templates[guest.kind].format(guest.vmid, replicas.get(guest.vmid, others[0])) for guest in guests
        ]

    def list_moving(self) -> list[str]:
        """Return the services that HA is moving from or to the node; [] with the option ``maintenance``."""
        ha = self.ha
        # With the option ``maintenance``, moves do not block the reboot, because the run waits for them.
        if not ha or self.maintenance:
            return []
        moving = [name for name, state in ha.services.items() if state in MOVING]
        return moving + [name for name in ha.unsettled or () if name not in ha.services]


def _format_guests(guests: list[Guest]) -> list[str]:
    return [f"{guest.vmid} {guest.name}" for guest in guests]


def _describe_guests(guests: list[Guest]) -> list[str]:
    return [format_message(f"guest/{guest.kind}", vmid=guest.vmid, name=guest.name) for guest in guests]
