"""The nodes on which HA may place each service, according to its groups, rules and options. Pure.

This follows pve-ha-manager 5.2.5 (``Groups.pm``, ``Rules.pm`` and ``Rules/``). An option of a later version
can reverse the meaning of a rule, so any option or rule type that is not listed here is reported as unknown.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from pve_corosync.messages import format_message
from pve_corosync.tools.section_config import parse_sections, split_list

RESOURCES = "ha/resources.cfg"
#: the file in ``/etc/pve`` with HA's node and resource affinity rules, from Proxmox VE 9 on.
RULES = "ha/rules.cfg"
#: the file in ``/etc/pve`` with HA's groups, which tie services to nodes before Proxmox VE 9.
GROUPS = "ha/groups.cfg"
#: HA's priority of a node that a service's group or rule does not prefer.
UNLISTED = -1

_RESOURCE_OPTIONS = ("state", "group", "failback", "auto-rebalance", "max_restart", "max_relocate", "comment")
_KNOWN_OPTIONS = {
    "vm": _RESOURCE_OPTIONS,
    "ct": _RESOURCE_OPTIONS,
    "group": ("nodes", "restricted", "nofailback", "comment"),
    "node-affinity": ("resources", "nodes", "affinity", "strict", "disable", "comment"),
    "resource-affinity": ("resources", "affinity", "disable", "comment"),
}
_KNOWN_SCHEDULER_OPTION = re.compile(
    r"ha=(basic|static|dynamic)|ha-rebalance-on-start=.*"
    r"|ha-auto-rebalance(-threshold|-method|-hold-duration|-margin)?=.*"
)


@dataclass(frozen=True)
class Affinity:
    """The settings of HA that decide on which node one service runs."""

    group: str
    rule: str  #: the name of the service's node affinity rule; "" if it has none, or is in a group
    #: ``{node: priority}`` of the nodes that the group or rule prefers; empty for a negative rule
    priorities: dict[str, float]
    avoided: list[str]  #: the nodes that a negative node affinity rule names; it prefers all other nodes
    is_strict: bool  #: only the preferred nodes are allowed
    failback: bool
    is_balanced: bool  #: the load balancer may move the service
    partner_rules: list[str]  #: the names of the service's resource affinity rules
    together: list[str]  #: the services that must run on the same node as this service
    separate: list[str]  #: the services that must run on another node than this service
    unknown: list[str]  #: the options and rules whose effect on the service is not known

    def may_use(self, node: str) -> bool:
        is_preferred = get_priority(self.priorities, self.avoided, node) != UNLISTED
        return is_preferred or not self.is_strict or bool(self.unknown)


@dataclass(frozen=True)
class Scheduler:
    """The option ``crs`` of ``datacenter.cfg``."""

    is_balancing: bool  #: HA moves running services to balance the load
    balances_on_start: bool
    unknown: list[str]


@dataclass(frozen=True)
class _Section:
    type: str
    name: str
    options: Mapping[str, str]

    @cached_property
    def services(self) -> set[str]:
        return set(split_list(self.options.get("resources", "")))

    @property
    def is_negative(self) -> bool:
        return self.options.get("affinity") == "negative"

    def is_on(self, option: str, default: str = "0") -> bool:
        return _parse_flag(self.options.get(option, default))

    def list_unknown(self) -> list[str]:
        header = f"{self.type}:{self.name}"
        if self.type not in _KNOWN_OPTIONS:
            return [format_message("ha-unknown/type", place=header)]
        options = [key for key in self.options if key not in _KNOWN_OPTIONS[self.type]]
        if self.options.get("affinity", "positive") not in ("positive", "negative"):
            options.append(f"affinity {self.options['affinity']}")
        return [format_message("ha-unknown/option", option=key, place=header) for key in options]


_NO_SECTION = _Section("vm", "", {})


class _RuleIndex:
    """The enabled rules, by the services that they select."""

    def __init__(self, sections: Iterable[_Section]) -> None:
        self._rules = [rule for rule in sections if not rule.is_on("disable")]
        # A rule without ``resources`` may apply to any service, because a rule of an unknown type may select
        # its services in another way.
        self._general = {number for number, rule in enumerate(self._rules) if not rule.services}
        self._numbers: dict[str, list[int]] = {}
        for number, rule in enumerate(self._rules):
            for service in rule.services:
                self._numbers.setdefault(service, []).append(number)
        self.services = set(self._numbers)

    def list_applying(self, services: Iterable[str]) -> list[_Section]:
        """Return the rules that may apply to any of some services, in the order of the file."""
        numbers = self._general.union(*(self._numbers.get(service, ()) for service in services))
        return [self._rules[number] for number in sorted(numbers)]

    def add_companions(self, services: set[str]) -> set[str]:
        """Return the services plus all that positive resource affinity rules tie to them, even indirectly."""
        bundle, added = set(services), services
        while added:
            rules = [rule for rule in self.list_applying(added) if rule.type == "resource-affinity"]
            added = set().union(*(rule.services for rule in rules if not rule.is_negative)) - bundle
            bundle |= added
        return bundle


def get_priority(priorities: Mapping[str, float], avoided: list[str] | None, node: str) -> float:
    """Return a node's priority for a service; :data:`UNLISTED` if the service does not prefer the node.

    ``priorities`` and ``avoided`` are the fields of the service's :class:`Affinity`.
    """
    if avoided:
        return UNLISTED if node in avoided else 0
    return priorities.get(node, UNLISTED)


def parse_affinities(texts: Mapping[str, str | None]) -> dict[str, Affinity]:
    """Return the affinity of each service, from the contents of HA's files."""
    resources = _read_sections(texts.get(RESOURCES))
    groups = _read_sections(texts.get(GROUPS))
    rules = _RuleIndex(_read_sections(texts.get(RULES)).values())
    names = rules.services.union(resources)
    return {name: _build_affinity(name, resources, groups, rules) for name in sorted(names)}


def parse_scheduler(datacenter_cfg: str) -> Scheduler:
    """Return the settings of HA's scheduler in ``datacenter.cfg``.

    The scheduler ``basic`` never balances the load (``load_balance`` in ``Manager.pm``).
    """
    entries = split_list(",".join(re.findall(r"(?m)^crs:(.*)", datacenter_cfg)))
    options = {key: value for key, _, value in (entry.partition("=") for entry in entries)}
    unknown = [entry for entry in entries if not _KNOWN_SCHEDULER_OPTION.fullmatch(entry)]
    has_balancer = options.get("ha", "basic") != "basic"
    return Scheduler(
        is_balancing=has_balancer and _parse_flag(options.get("ha-auto-rebalance", "0")),
        balances_on_start=_parse_flag(options.get("ha-rebalance-on-start", "0")),
        unknown=[format_message("ha-unknown/option", option=key, place="datacenter.cfg") for key in unknown],
    )


def _build_affinity(
    name: str, resources: Mapping[str, _Section], groups: Mapping[str, _Section], rules: _RuleIndex
) -> Affinity:
    """Return the affinity of the service ``name``.

    Services that are kept together share their node affinity rule. A service that must stay apart from one of
    them must stay apart from all.
    """
    resource = resources.get(name, _NO_SECTION)
    group = groups.get(f"group:{resource.options.get('group')}")
    bundle = rules.add_companions({name})
    applying = rules.list_applying(bundle)
    node_rules = [rule for rule in applying if rule.type == "node-affinity"]
    partner_rules = [rule for rule in applying if rule.type == "resource-affinity"]
    separating = [rule.services for rule in partner_rules if rule.is_negative]
    place = group or next(iter(node_rules), _NO_SECTION)
    nodes = _parse_priorities(place.options.get("nodes", ""))
    unknown = [text for section in (resource, group, *applying) if section for text in section.list_unknown()]
    has_several_priorities = len(set(nodes.values())) > 1
    is_together_and_apart = any(len(services & bundle) > 1 for services in separating)
    # If the service's rules conflict, report their effect as unknown, because HA drops conflicting rules.
    if len(node_rules) > 1 or (partner_rules and has_several_priorities) or is_together_and_apart:
        unknown.append(format_message("ha-unknown/conflict", rules=[rule.name for rule in applying]))
    return Affinity(
        group=group.name if group else "",
        rule="" if group else place.name,
        priorities={} if place.is_negative else nodes,
        avoided=[*nodes] if place.is_negative else [],
        is_strict=place.is_on("restricted" if group else "strict"),
        failback=not group.is_on("nofailback") if group else resource.is_on("failback", "1"),
        is_balanced=all(resources.get(key, _NO_SECTION).is_on("auto-rebalance", "1") for key in bundle),
        partner_rules=[rule.name for rule in partner_rules if name in rule.services],
        together=sorted(bundle - {name}),
        separate=sorted(rules.add_companions(set().union(*separating)) - bundle),
        unknown=unknown,
    )


def _read_sections(text: str | None) -> dict[str, _Section]:
    sections = {}
    for header, options in parse_sections(text or "").items():
        kind, _, name = header.partition(":")
        sections[header] = _Section(kind, name, options)
    return sections


def _parse_priorities(nodes: str) -> dict[str, float]:
    """Parse a list such as ``pve1:2,pve2``."""
    return {name: int(priority or 0) for name, priority in re.findall(r"([\w.-]+)(?::(\d+))?", nodes)}


def _parse_flag(value: str) -> bool:
    return value.lower() not in ("0", "no", "off", "false")
