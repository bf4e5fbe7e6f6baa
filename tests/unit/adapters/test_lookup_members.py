"""While a pillar is broken, only the last good copy of a cluster's own members stands in for it."""

import itertools

import pytest
from pve_corosync.adapters import lookup
from pve_corosync.api.errors import RunError

#: a token timeout that only the other minion's copy has.
MARKED_TOKEN = 4321
NODES = ("pve1", "pve2", "pve3")


def build_pillar(cluster, *minions, **more):
    nodes = {name: {"nodeid": n, "addresses": {"lan": f"192.0.2.{n}"}} for n, name in enumerate(minions, 1)}
    layouts = {"nominal": {"links": {0: {"network": "lan"}}, "primary": "lan"}}
    return {"cluster_name": cluster, "nodes": nodes, "layouts": layouts, "layout": "nominal"} | more


PROD = build_pillar("prod", *NODES)


class FakeMaster:
    """A master with the cluster ``prod``, whose nodes have a good copy of its pillar, and more minions."""

    def __init__(self, folder):
        self.folder = folder
        self.pillars = dict.fromkeys(NODES, PROD)
        self.answers = {}
        self.is_broken = False
        for node in NODES:
            self.report(node, PROD, since=1000.0)

    def report(self, minion, pillar, since=2000.0):
        self.answers[minion] = {"node": minion, "cluster": "prod", "pillar": pillar, "since": since}
        self.answers[minion]["is_good"] = since is not None

    def report_marked_copy(self, minion, *nodes):
        self.report(minion, build_pillar("prod", *nodes, token=MARKED_TOKEN))

    def find_prod(self, for_state=False):
        return lookup.cluster(self, "*", "prod", for_state)[1]

    def state_dir(self):
        return str(self.folder)

    def accepted(self, _target, _kind):
        return set(self.pillars)

    def pillar(self, minion):
        return {"_errors": ["a tab in line 5"]} if self.is_broken else {"corosync": self.pillars[minion]}

    def collect_inputs(self, minions, one_is_enough=False):
        return list(minions)

    def without_grains(self, _minions):
        return []

    def read_sent_digest(self, _minion, _since):
        return None

    def last_pillars(self, minions):
        return {minion: self.answers[minion] for minion in minions if minion in self.answers}


@pytest.fixture
def master(tmp_path):
    return FakeMaster(tmp_path)


def break_pillar(master, records):
    """Break the pillar of a master that has ``all`` its records, only the ``index``, or ``none``."""
    if records != "none":
        assert master.find_prod() == PROD
    if records == "index":  # as an earlier release leaves it
        (master.folder / lookup.MEMBERS).unlink()
    master.is_broken = True


@pytest.mark.parametrize("records", ["all", "index", "none"])
@pytest.mark.parametrize("nodes", [NODES, (*NODES, "app1"), ("pve1", "app1")], ids="+".join)
@pytest.mark.parametrize(
    "own", [None, PROD, build_pillar("test", "app1")], ids=["no pillar", "the same", "another cluster"]
)
def test_the_newer_copy_of_another_minion_is_not_used(master, own, nodes, records):
    master.pillars["app1"] = own
    break_pillar(master, records)
    master.report_marked_copy("app1", *nodes)
    assert master.find_prod() == master.find_prod() == PROD


@pytest.mark.parametrize("records", ["all", "index", "none"])
def test_two_other_minions_cannot_confirm_each_other_against_the_nodes(master, records):
    master.pillars |= {"app1": None, "app2": None}
    break_pillar(master, records)
    for minion in ("app1", "app2"):
        master.report_marked_copy(minion, *NODES, "app1", "app2")
    assert master.find_prod() == PROD


@pytest.mark.parametrize("own", [None, PROD], ids=["no pillar", "the same"])
def test_another_minion_does_not_stand_in_for_offline_nodes(master, own):
    master.pillars["app1"] = own
    break_pillar(master, "all")
    master.answers.clear()
    master.report_marked_copy("app1", *NODES, "app1")
    with pytest.raises(RunError, match="line 5"):
        master.find_prod()


def test_without_records_another_minion_does_not_supply_nodes_that_have_no_copy(master):
    master.pillars["app1"] = None
    break_pillar(master, "none")
    for node in NODES:
        master.report(node, None)
    master.report_marked_copy("app1", *NODES, "app1")
    with pytest.raises(RunError, match="line 5"):
        master.find_prod()


@pytest.mark.parametrize("records", ["all", "index", "none"])
@pytest.mark.parametrize("online", itertools.combinations(NODES, 1), ids="+".join)
def test_one_online_node_is_enough(master, online, records):
    break_pillar(master, records)
    master.answers = {node: master.answers[node] for node in online}
    assert master.find_prod() == PROD


@pytest.mark.parametrize("records", ["all", "none"])
def test_no_answer_puts_its_sender_into_the_index_of_a_cluster(master, records):
    master.pillars["app1"] = build_pillar("test", "app1")
    break_pillar(master, records)
    master.report_marked_copy("app1", *NODES, "app1")
    lookup.cluster(master, "*", "test" if records == "all" else "prod", for_state=True)
    lookup.fleet(master, "*", again=["app1"])
    assert lookup.read(master.state_dir()).get("app1") != "prod"
    assert master.find_prod() == PROD


def test_a_status_without_any_good_pillar_does_not_take_another_minion_for_a_node(master):
    master.pillars["app1"] = None
    break_pillar(master, "all")
    for minion in (*NODES, "app1"):
        master.report(minion, None)
    assert sorted(master.find_prod(for_state=True)["nodes"]) == [*NODES]


def test_a_new_node_counts_after_any_command_with_a_good_pillar(master):
    master.find_prod()
    grown = build_pillar("prod", *NODES, "pve4")
    master.pillars = dict.fromkeys(grown["nodes"], grown)
    master.find_prod()
    master.is_broken = True
    master.answers.clear()
    master.report("pve4", grown)
    assert master.find_prod() == grown
