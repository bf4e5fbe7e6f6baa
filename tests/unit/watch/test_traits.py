"""Each answer of a check has a row in the table of traits."""

import inspect
import re

from pve_corosync.watch import (
    boot_grace,
    cycle,
    decisions,
    other_master,
    rejoin,
    stalling_nodes,
    timers,
    traits,
)

DECIDING = (boot_grace, cycle, decisions, other_master, rejoin, stalling_nodes, timers)


def test_the_table_has_exactly_the_answers_that_a_check_can_give():
    source = "".join(map(inspect.getsource, DECIDING))
    assert {*re.findall(r'"(watch-[a-z-]+)"', source)} == {*traits.TRAITS}


def test_a_code_of_another_release_has_no_traits():
    assert traits.has_trait("watch-failover", traits.AT_WORK)
    assert not traits.has_trait("watch-from-the-future", traits.AT_WORK)
