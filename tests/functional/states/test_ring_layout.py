"""The state ``corosync.ring_layout``, applied by Salt's state compiler on the first of two nodes."""

import pytest

pytestmark = pytest.mark.slow


def test_the_sls_changes_nothing_if_the_pillars_layout_is_active(pair, modules):
    before = pair.texts()
    (ret,) = modules.state.apply("corosync.links")
    assert (ret.id, ret.result, ret.changes) == ("links of the cluster", True, {})
    assert pair.texts() == before


def test_a_test_run_shows_the_steps_and_writes_nothing(pair, states):
    before = pair.texts()
    ret = states.corosync.ring_layout("links", layout="degraded", test=True)
    assert ret.result is None and ret.changes["steps"]
    assert pair.texts() == before


def test_an_unknown_layout_fails_and_names_the_known_ones(pair, states):
    before = pair.texts()
    ret = states.corosync.ring_layout("links", layout="nosuch")
    assert (ret.result, ret.changes) == (False, {})
    assert "degraded" in ret.comment and "nominal" in ret.comment
    assert pair.texts() == before
