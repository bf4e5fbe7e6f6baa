"""A plan and its steps, as the planner creates them and a run executes them."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from typing import Any, TypedDict

from pve_corosync.findings import Finding

#: keys that are omitted from a serialised step (for a node, a report or the journal) if they are empty.
OMITTED_IF_EMPTY = ("nodes", "writers", "mode", "starts_from", "block", "trial", "carrier")
#: keys of a serialised step that only the nodes need, and that reports omit.
FOR_NODES = ("conf", "carrier")


class LinkEnds(TypedDict):
    """Some links, and the sockets at which each node receives their packets."""

    links: list[int]
    sockets: dict[str, list[list]]  #: ``{node: [[address, port]]}``


class Block(LinkEnds):
    """The links on unstable networks, which a node may block in its firewall during a step.

    The node blocks them if Corosync's reload does not take effect, or its peers do not connect, in time.
    """

    #: ``{node: seconds that it gives the reload before it blocks the links}``; with 0, it blocks at once
    after_s: dict[str, float]
    stuck_s: float  #: the seconds after a node's block from which a reload should have passed
    until_s: int  #: the seconds after the start of the step at which all nodes unblock the links
    #: the seconds without quorum that blocking the links costs; 0 if other links keep the quorum
    loss_s: float


@dataclass(frozen=True)
class Wait:
    """What the nodes wait for at the end of a step, besides Corosync running the step's version."""

    #: ``{link: [[node, node]]}``: the pairs of nodes that each link must connect
    connected: dict[int, list[list[str]]] = field(default_factory=dict)
    quorate: bool = False
    writable: bool = False


@dataclass(frozen=True)
class Step:
    """One change of corosync.conf."""

    #: how the file is applied. ``local``: each node writes its own file, and reloads. ``cluster``: one node
    #: writes ``/etc/pve/corosync.conf``. ``publish``: the file that the nodes run already is copied to
    #: ``/etc/pve``. ``restart``: each node writes its own file, and restarts Corosync.
    act: str
    version: int  #: the ``config_version`` of the step's corosync.conf
    conf: str  #: the complete text of the step's corosync.conf
    text: str  #: a description for the operator
    number: int = 1
    links: dict[int, str] = field(default_factory=dict)  #: ``{link: network}`` after the step
    add: list[int] = field(default_factory=list)
    remove: list[int] = field(default_factory=list)
    change: list[int] = field(default_factory=list)
    wait: Wait = Wait()
    deadline_s: int = 20
    cost: str = ""
    nodes: list[str] = field(default_factory=list)  #: the participating nodes; empty if all participate
    writers: list[str] = field(default_factory=list)  #: nodes that can write to ``/etc/pve``, best first
    mode: str = ""  #: ``rolling`` or ``together`` for a restart; otherwise ""
    #: digests of the versions of corosync.conf that the step may overwrite
    starts_from: list[str] = field(default_factory=list)
    block: Block | None = None
    #: the links to which the step moves Corosync's traffic. If test writes fail on them, the nodes block
    #: them.
    trial: LinkEnds | None = None
    #: ``{node: address}`` of the stable network that Corosync sends on while ``/etc/pve`` distributes this
    #: step. A node gives the step up if that network fails.
    carrier: dict[str, str] = field(default_factory=dict)

    @property
    def blocked(self) -> list[int]:
        """The links on unstable networks that the nodes may block during the step."""
        return self.block["links"] if self.block else []

    @classmethod
    def read(cls, data: dict[str, Any]) -> Step:
        fields: dict[str, Any] = data | {"wait": Wait(**data["wait"])}
        return cls(**fields)

    def to_dict(self, with_file: bool = True) -> dict[str, Any]:
        """Serialise the step: with the file for a node, without it for a report."""
        data = asdict(self)
        return {
            key: value
            for key, value in data.items()
            if (value or key not in OMITTED_IF_EMPTY) and (with_file or key not in FOR_NODES)
        }


@dataclass
class Plan:
    """The steps from the running configuration to a layout."""

    strategy: str
    findings: list[Finding]
    skip: list[str] = field(default_factory=list)
    #: the kind of plan: ``planned`` if all nodes run, see each other and have an undisturbed quorum,
    #: otherwise ``degraded``; ``restart`` if the plan restarts Corosync; ``none`` if no kind was chosen
    path: str = "none"
    from_version: int = 0
    #: the groups of nodes that see each other before the first step
    partitions: list[list[str]] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    #: seconds without quorum that the plan's restart of Corosync may cost a node; 0 if the plan has no
    #: restart
    expected_loss_s: float = 0.0
    #: whether the steps bring the cluster to the layout; False if the plan gets only part of the way
    complete: bool = False
    #: the link number of the plan's backup link; empty if the plan has none
    backup: list[int] = field(default_factory=list)
    #: set only in a masterless run, if the plan needs all nodes: ``steps`` is then empty, and this is the
    #: step that would have come first.
    first: Step | None = None

    @property
    def file(self) -> str:
        """The final corosync.conf; "" if there are no steps."""
        return self.steps[-1].conf if self.steps else ""

    @property
    def to_version(self) -> int:
        """The final ``config_version``."""
        return self.steps[-1].version if self.steps else self.from_version

    @property
    def blocked_links(self) -> set[int]:
        return {number for step in self.steps for number in step.blocked}
