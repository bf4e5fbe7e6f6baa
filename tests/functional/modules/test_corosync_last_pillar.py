"""The pillar that a node keeps for the day without a master, or with a pillar that does not compile."""

import json
import time

import pytest
from pve_corosync import render

pytestmark = pytest.mark.slow

PLACE = "var/lib/pve-corosync/pillar.json"
ERRORS = {"_errors": ["Rendering SLS 'corosync' failed: found character '\\t', line 5"]}


@pytest.fixture
def minion(pair):
    """pve1 with a pillar from its master; ``pillar_of`` is all that it has."""
    pair.client, pair.more, opts = "remote", {"password": "secret"}, pair.opts

    def with_master(test=False):
        own = {} if pair.pillar is None else {"corosync": pair.pillar}
        return opts(test) | {"file_client": pair.client, "pillar": own | pair.more}

    pair.opts = with_master
    return pair


def kept(pair):
    path = pair.one.root / PLACE
    return json.loads(path.read_text()) if path.exists() else None


def asked(pair):
    """A master asks for the facts."""
    return pair.call("corosync.facts", timeout=3, keep_pillar=True)


def old(pair, seconds):
    """Let the copy be of some time ago."""
    pair.one.file(PLACE, json.dumps(kept(pair) | {"since": time.time() - seconds}))


def test_the_first_call_of_a_master_stores_a_copy_that_only_root_can_read(minion):
    begun = time.time()
    asked(minion)
    assert kept(minion)["pillar"] == json.loads(json.dumps(minion.pillar)) and kept(minion)["since"] >= begun
    path = minion.one.root / PLACE
    assert path.stat().st_mode & 0o777 == 0o600
    assert "secret" not in path.read_text(), "the key corosync alone"
    before = path.stat().st_mtime_ns
    asked(minion)
    assert path.stat().st_mtime_ns == before, "it is written when the pillar has changed"
    minion.pillar["layout"] = "degraded"
    asked(minion)
    assert kept(minion)["pillar"]["layout"] == "degraded"


@pytest.mark.parametrize(
    "why",
    ["a state's own question", "no master", "an error", "none", "wrong", "other cluster", "other nodes"],
)
def test_nothing_else_takes_the_place_of_the_copy(minion, why):
    """A state may run with a pillar of its caller's; a broken one, or another cluster's, helps nobody."""
    asked(minion)
    before = kept(minion)
    minion.pillar["layout"] = "degraded"
    if why == "no master":
        minion.client = "local"
    elif why == "an error":
        minion.more = ERRORS
    elif why == "none":
        minion.pillar = None
    elif why == "wrong":
        minion.pillar["layout"] = "nowhere"
    elif why == "other cluster":
        minion.pillar["cluster_name"] = "test"
    elif why == "other nodes":
        minion.pillar["nodes"] = {"x1": minion.pillar["nodes"]["pve1"]}
    minion.call("corosync.facts") if why == "a state's own question" else asked(minion)
    assert kept(minion) == before


def test_a_node_without_a_master_works_with_the_copy_and_says_how_old_it_is(minion):
    asked(minion)
    old(minion, 3 * 86400)
    minion.client, minion.pillar, minion.more = "local", None, {}
    day = time.strftime("%Y-%m-%d", time.localtime(time.time() - 3 * 86400))
    for function in ("status", "plan", "apply"):
        ret = minion.call(f"corosync.{function}")
        (item,) = [item for item in ret["findings"] if item["code"] == "pillar-last"]
        assert item["severity"] == "warning" and day in item["text"] and "3 days" in item["text"]
    assert minion.call("corosync.status")["wanted"] == "nominal"
    assert day in " ".join(render.format_report(minion.call("corosync.status")))


def test_a_pillar_that_does_not_compile_is_named_and_the_copy_is_used(minion):
    asked(minion)
    minion.pillar, minion.more = None, ERRORS
    ret = minion.call("corosync.status")
    assert ret["wanted"] == "nominal"
    (item,) = [item for item in ret["findings"] if item["code"] == "pillar-render"]
    assert item["severity"] == "warning" and "line 5" in item["text"] and "last good one" in item["text"]


@pytest.mark.nightly
def test_a_pillar_that_lost_a_layout_with_the_file_that_failed_is_not_used(minion):
    """The key passes its own checks then, and lacks the layout to fail over to."""
    asked(minion)
    del minion.pillar["layouts"]["degraded"]
    minion.more = ERRORS
    refused = minion.call("corosync.plan", "degraded")
    assert (refused["result"], refused["findings"][0]["code"]) == ("refused", "pillar-render")
    assert minion.call("corosync.plan", "degraded", force="pillar-render")["result"] == "test"


def test_the_copy_is_removed_with_the_pillar(minion):
    """The master compiles it, and it has no key corosync: the copy would bring back what somebody removed."""
    asked(minion)
    minion.pillar = None
    assert [item["code"] for item in minion.call("corosync.plan")["findings"]] == ["pillar-none"]


def test_a_local_pillar_goes_before_the_copy(minion):
    asked(minion)
    minion.client, minion.pillar["layout"] = "local", "degraded"
    ret = minion.call("corosync.status")
    assert ret["wanted"] == "degraded" and "pillar-last" not in [item["code"] for item in ret["findings"]]


@pytest.mark.parametrize("text", ["", "{", "[]", '{"format": 2}', '{"format": 1, "pillar": 5, "since": 1}'])
def test_an_unreadable_copy_counts_as_missing(minion, text):
    minion.one.file(PLACE, text)
    minion.client, minion.pillar = "local", None
    assert "pillar-none" in [item["code"] for item in minion.call("corosync.plan")["findings"]]


# ---- for a master whose own pillar does not compile


def test_a_master_gets_the_last_good_pillar_and_the_identity_of_the_node(minion):
    asked(minion)
    since = kept(minion)["since"]
    result = {"node": "pve1", "cluster": "prod", "pillar": kept(minion)["pillar"], "since": since}
    result["is_good"] = True
    assert json.loads(json.dumps(minion.call("corosync.fleet_facts", brief=True))) == result
    minion.pillar, minion.more = None, ERRORS  # the minion was refreshed since
    assert minion.call("corosync.fleet_facts", brief=True) == result
    (minion.one.root / PLACE).unlink()
    result["is_good"] = False
    assert minion.call("corosync.fleet_facts", brief=True) == result | {"pillar": None, "since": None}
    minion.pillar = json.loads(json.dumps(result["pillar"]))  # an error in a file of something else
    assert minion.call("corosync.fleet_facts", brief=True) == result | {"since": None}
