"""A state of the watch that is old, or has come back from a backup, moves nothing."""

import pytest
from pve_corosync.cluster.layouts.layout_record import WATCH, LayoutRecord

from tests.support.builders.watch_world import failed_over, failing_over, seen

YEAR_S = 365 * 86400


@pytest.mark.parametrize(("age_s", "action"), [(700, "go-on"), (YEAR_S, "nothing")])
def test_an_old_unfinished_failover_is_not_resumed_on_links_that_somebody_has_edited(age_s, action):
    assert failing_over().look(seen(layout=None, links={0: "public"}), age_s)["do"] == action


@pytest.mark.parametrize(("by", "code"), [(WATCH, "watch-healing"), ("root", "watch-by-hand")])
def test_an_old_failover_of_the_watch_does_not_make_it_end_that_of_an_operator(by, code):
    watch = failed_over()
    since = watch.now + YEAR_S
    record = {"cluster": "prod", "layout": "degraded", "wanted": "nominal", "version": 9, "run": "1"}
    pin = LayoutRecord.read(record | {"format": 1, "by": by, "since": since, "time": since})
    assert watch.code(seen(layout="degraded") | {"pin": pin}, YEAR_S + 60) == code
