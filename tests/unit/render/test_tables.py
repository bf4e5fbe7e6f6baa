"""The tables of a run."""

import pytest
from pve_corosync.render.tables import format_probe_table


@pytest.mark.parametrize(
    ("to_pve2", "to_pve3", "directions"),
    [
        (True, True, "open both ways"),
        (False, False, "CLOSED both ways"),
        (False, True, "CLOSED pve1->pve2"),
        (True, None, "not tested pve1->pve3"),
        (False, None, "CLOSED pve1->pve2; not tested pve1->pve3"),
        (None, False, "CLOSED pve1->pve3; not tested pve1->pve2"),
    ],
)
def test_the_probe_table_names_every_closed_and_every_untested_direction(to_pve2, to_pve3, directions):
    test = {"link": "1 public", "port": 5406, "from": "pve1", "latency_us": None, "mtu": None}
    results = [test | {"to": "pve2", "arrives": to_pve2}, test | {"to": "pve3", "arrives": to_pve3}]

    head, _rule, *lines = format_probe_table(results)

    column = slice(head.index("directions"), head.index("latency"))
    assert " ".join(line[column].strip() for line in lines) == directions
