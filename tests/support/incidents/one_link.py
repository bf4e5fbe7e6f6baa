"""Incidents that begin with the failure of a cluster's only link, which is the product's main use."""

import dataclasses
import random

from tests.support.incidents.early_faults import draw_early_fault
from tests.support.incidents.sequence import DESIGNS

#: the seeds that all begin so.
ONE_LINK_SEEDS = range(9_000_000, 10_000_000)
ONE_LINK_DESIGNS = {name: design for name, design in DESIGNS.items() if len(design.links) == 1}
#: the shares of the sequences with an armed watch, with a broken spare, and with a fault in the first run.
ARMED_SHARE = 0.5
BROKEN_SPARE_SHARE = 0.2
EARLY_SHARE = 0.4


def begin_with_outage(sequence, seed):
    """Return a sequence that begins with a fault of the link, and the response of the watch or the operator.

    The seed's other events follow.
    """
    rng = random.Random(f"one link {seed}")
    design = DESIGNS[sequence.design]
    (link,) = design.links

    def draw_fault(network):
        where = rng.choice(("", f" on pve{rng.randint(1, sequence.count)}"))
        loss = f"loses {rng.choice((10, 30, 40))} %{where}"
        return f"{network} {rng.choices((f'fails{where}', loss, 'drops large packets'), (5, 4, 1))[0]}"

    events = ["the watch is armed"] * (rng.random() < ARMED_SHARE)
    if rng.random() < BROKEN_SPARE_SHARE:
        events.append(draw_fault(rng.choice([name for name in design.networks if name != link])))
    if rng.random() < EARLY_SHARE:
        events.append(draw_early_fault(rng, sequence))
    events += [draw_fault(link), "operator"]
    if rng.random() < 0.5:
        events += [f"{link} returns", "operator"]
    return dataclasses.replace(sequence, events=(*events, *sequence.events))
