"""The notation of an incident: ``DESIGN/NODES/PILLAR[/OPTION=NETWORK]: EVENT; EVENT``.

The options are ``routed`` and ``uncabled``. ``player.EVENTS`` lists the events; they call a network by the
name that it had at the start.
"""

import dataclasses

from tests.support.simulator import network_designs
from tests.support.simulator.network_designs import Design

#: the designs that seeds draw. A further one here would change the meaning of every seed.
DRAWN_DESIGNS = network_designs.DESIGNS | {
    "guide, migration network": Design(("private",), "private", "bulk", unused=("public",)),
    "home lab, spare card": Design(("lan",), "lan", "cable", unused=("bulk",)),
}
DESIGNS = DRAWN_DESIGNS | {"one link, two spares": Design(("private",), "private", unused=("public", "lan"))}


@dataclasses.dataclass(frozen=True)
class Sequence:
    """A cluster, and what happens to it."""

    design: str
    count: int
    pillar: str  #: one of ``network_designs.PILLARS``
    events: tuple[str, ...] = ()
    routed: str = ""  #: a network on which a ping that fails is "not known"
    uncabled: str = ""  #: an unused network that never works

    @classmethod
    def parse(cls, text):
        setup, _, events = text.partition(":")
        design, count, pillar, *options = (part.strip() for part in setup.split("/"))
        events = tuple(" ".join(event.split()) for event in events.split(";") if event.strip())
        return cls(design, int(count), pillar, events, **dict(option.split("=") for option in options))

    def __str__(self):
        options = [f"{key}={value}" for key in ("routed", "uncabled") if (value := getattr(self, key))]
        return "/".join([self.design, str(self.count), self.pillar, *options]) + ": " + "; ".join(self.events)
