"""Finding a cluster costs one pillar, whatever the index says and whoever wrote it."""

import os
import threading

import pytest
from pve_corosync.adapters import lookup
from pve_corosync.api.errors import RunError
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader as schema


def pillar(cluster, *nodes):
    return {"corosync": {"cluster_name": cluster, "nodes": {name: {} for name in nodes}}}


class Master:
    """A master with keys and pillars, that counts what it compiles."""

    def __init__(self, path, pillars):
        self.path, self.pillars, self.compiled = path, dict(pillars), []
        self.bare = set()  # minions without grains
        self.last, self.asked = {}, []  # what minions have, and who was asked for it

    def state_dir(self):
        return str(self.path)

    def accepted(self, _target, _kind):
        return set(self.pillars)

    def pillar(self, minion):
        self.compiled.append(minion)
        return self.pillars[minion]

    def collect_inputs(self, minions, one_is_enough=False):
        return sorted(minions, key=lambda minion: minion in self.bare)

    def without_grains(self, minions):
        return sorted(self.bare & set(minions))

    def read_sent_digest(self, _minion, _since):
        return None

    def last_pillars(self, minions):
        self.asked.append(sorted(minions))
        return {minion: self.last[minion] for minion in minions if minion in self.last}

    def remember(self, own, *minions, cluster="prod"):
        """Let nodes have a last good pillar."""
        row = {"cluster": cluster, "pillar": own["corosync"] if own else None, "since": 1_700_000_000.0}
        row["is_good"] = True
        self.last |= {minion: row | {"node": minion} for minion in minions}

    def find(self, wanted=None):
        """Return the cluster's name, its nodes, and the codes of findings."""
        self.compiled.clear()
        name, own, findings = lookup.cluster(self, "*", wanted)
        return name, sorted(own["nodes"]), [item["code"] for item in findings]

    def refusal(self, wanted=None):
        self.compiled.clear()
        with pytest.raises(RunError) as error:
            lookup.cluster(self, "*", wanted)
        (item,) = error.value.findings
        assert item["remedy"]
        return item["code"], item["text"]

    def give(self, own, *minions):
        self.pillars.update(dict.fromkeys(minions, own))


@pytest.fixture
def prod(tmp_path):
    master = Master(tmp_path, {})
    master.give(pillar("prod", "pve1", "pve2"), "pve1", "pve2")
    return master


@pytest.fixture
def fleet(tmp_path):
    """200 clusters of two nodes, and an index that knows them."""
    master = Master(tmp_path, {})
    for number in range(200):
        nodes = [f"c{number:03}n1", f"c{number:03}n2"]
        master.give(pillar(f"c{number:03}", *nodes), *nodes)
    master.find("c000")
    return master


PROD = ("prod", ["pve1", "pve2"], [])


@pytest.mark.parametrize("name", ["c000", "c199"])
def test_a_command_for_one_cluster_costs_one_pillar(fleet, name):
    assert fleet.find(name)[0] == name
    assert len(fleet.compiled) == 1


def test_a_command_without_a_name_costs_one_pillar_where_there_is_one_cluster(prod):
    prod.give({"apache": {}}, "web1", "web2")
    assert prod.find() == PROD
    assert prod.find() == PROD
    assert prod.compiled == ["pve1"]


def test_a_command_without_a_name_is_refused_after_two_pillars_where_there_are_many(fleet):
    code, text = fleet.refusal()
    assert code == "cluster-several" and "c000" in text and "c199" in text
    assert len(fleet.compiled) == 2


def test_only_the_new_keys_are_looked_at_for_a_new_cluster(fleet):
    fleet.give(pillar("c777", "c777n1", "c777n2"), "c777n1", "c777n2")
    assert fleet.find("c777")[0] == "c777"
    assert fleet.compiled == ["c777n1", "c777n2"]
    assert fleet.find("c777")[0] == "c777"
    assert fleet.compiled == ["c777n1"]


def test_a_new_cluster_is_found_by_a_command_that_names_none(prod):
    prod.find()
    prod.give(pillar("lab", "lab1"), "lab1")
    assert prod.refusal()[0] == "cluster-several"
    assert prod.compiled == ["pve1", "lab1"]
    with pytest.raises(RunError) as error:
        prod.find()
    assert "cluster=lab" in error.value.findings[0]["remedy"]


def test_a_cluster_renamed_is_found_by_its_new_name_and_no_longer_by_the_old(fleet):
    fleet.give(pillar("new", "c007n1", "c007n2"), "c007n1", "c007n2")
    code, text = fleet.refusal("c007")
    assert code == "cluster-unknown" and "new" in text
    assert fleet.find("new")[:2] == ("new", ["c007n1", "c007n2"])
    assert fleet.compiled == ["c007n1"], "the failed look taught it"


def test_the_only_cluster_renamed_is_found_without_a_name(prod):
    prod.find()
    prod.give(pillar("new", "pve1", "pve2"), "pve1", "pve2")
    assert prod.find() == ("new", ["pve1", "pve2"], [])
    assert prod.find() == ("new", ["pve1", "pve2"], []) and prod.compiled == ["pve1"]


def test_a_minion_moved_to_another_cluster_leads_nowhere_wrong(prod):
    prod.give(pillar("lab", "lab1"), "lab1")
    prod.find("prod")
    prod.give(pillar("prod", "pve2"), "pve2")
    prod.give(pillar("lab", "lab1", "pve1"), "lab1", "pve1")
    assert prod.find("prod") == ("prod", ["pve2"], [])
    assert prod.find("lab") == ("lab", ["lab1", "pve1"], [])
    assert lookup.read(prod.path) == {"lab1": "lab", "pve1": "lab", "pve2": "prod"}


def test_a_minion_moved_while_its_old_cluster_still_names_it_is_found(prod):
    """Without the index too: a node that another pillar names is looked at before its cluster is unknown."""
    prod.give(pillar("lab", "pve2"), "pve2")
    assert prod.find("lab") == ("lab", ["pve2"], [])


def test_a_deleted_key_is_forgotten(prod):
    prod.give(pillar("lab", "lab1"), "lab1")
    prod.find("prod")
    del prod.pillars["pve1"]
    assert prod.find("prod") == PROD and prod.compiled == ["pve2"]
    del prod.pillars["lab1"]
    assert prod.find() == PROD and prod.compiled == ["pve2"]
    assert prod.refusal("lab")[0] == "cluster-unknown"
    assert lookup.read(prod.path) == {"pve2": "prod"}


@pytest.mark.parametrize("known", [True, False], ids=["index", "no index"])
@pytest.mark.parametrize("nodes", [["aaa"], ["aaa", "pve1", "pve2"], ["pve1", "pve3"], []], ids=str)
@pytest.mark.parametrize("wanted", ["prod", None])
def test_a_minion_that_claims_the_cluster_of_others_does_not_get_it(prod, known, nodes, wanted):
    if known:
        prod.find()
    prod.give(pillar("prod", *nodes), "aaa")
    for _again in range(2):
        name, found, codes = prod.find(wanted)
        assert (name, found) == PROD[:2]
        assert wanted or codes == ["cluster-claimed"], "and it is told"


@pytest.mark.parametrize("known", [True, False], ids=["index", "no index"])
def test_a_minion_that_claims_the_nodes_of_others_does_not_hide_their_cluster(prod, known):
    if known:
        prod.find()
    prod.give(pillar("evil", "aaa", "pve1", "pve2"), "aaa")
    assert prod.refusal()[0] == "cluster-several"
    assert prod.find("prod") == PROD
    assert prod.compiled == ["pve1"]


def test_two_pillars_of_one_name_with_as_many_nodes_are_refused(tmp_path):
    master = Master(tmp_path, {"a": pillar("prod", "a"), "b": pillar("prod", "b")})
    code, text = master.refusal("prod")
    assert code == "cluster-claimed"
    assert "; ".join(format_message("claim", minions=[name], nodes=[name]) for name in "ab") in text


def test_a_pillar_that_cannot_be_compiled_is_told_and_looked_at_again(prod):
    mended = prod.pillars["pve1"]
    prod.give({"_errors": ["no such sls"]}, "pve1", "pve2")
    assert prod.refusal("prod") == ("pillar-render", unrendered("pve1", "pve2", error="no such sls"))
    prod.give(mended, "pve1")
    assert prod.find("prod") == (*PROD[:2], ["pillar-render"]), "pve2 is a node, and still has none"
    prod.give(mended, "pve2")
    assert prod.find("prod") == PROD


def whole(*nodes):
    """A pillar that passes its own checks."""
    rows = {name: {"nodeid": at, "addresses": {"lan": f"192.0.2.{at}"}} for at, name in enumerate(nodes, 1)}
    layout = {"links": {0: {"network": "lan"}}, "primary": "lan"}
    own = {"cluster_name": "prod", "nodes": rows, "layouts": {"nominal": layout}, "layout": "nominal"}
    return {"corosync": own}


def told(master):
    return [(item["severity"], item["text"]) for item in lookup.cluster(master, "*", "prod")[2]]


BROKEN = {"_errors": ["Rendering SLS 'users' failed"]}


def unrendered(*minions, error=BROKEN["_errors"][0]):
    return format_message("pillar-render", minions=minions, error=error, used="")


TAB = {"_errors": ["Rendering SLS 'corosync' failed: found character '\\t', line 5"]}


@pytest.mark.parametrize("known", [True, False], ids=["index", "no index"])
@pytest.mark.parametrize("wanted", ["prod", None])
def test_where_the_pillar_does_not_compile_the_last_good_one_of_the_nodes_is_used(prod, known, wanted):
    if known:
        prod.find()
    prod.asked.clear()
    prod.give(TAB, "pve1", "pve2")
    prod.remember(whole("pve1", "pve2"), "pve1", "pve2")
    name, own, (item,) = lookup.cluster(prod, "*", wanted)
    assert (name, own) == ("prod", whole("pve1", "pve2")["corosync"])
    assert (item["code"], item["severity"]) == ("pillar-render", "warning")
    assert "line 5" in item["text"] and "2023-11-1" in item["text"]
    assert prod.asked == [["pve1", "pve2"]], "all nodes of the cluster, once"


def test_the_newest_one_counts(prod):
    """A node that was unreachable when the pillar changed last has the one of before."""
    prod.give(TAB, "pve1", "pve2")
    old, new = whole("pve1", "pve2"), whole("pve1", "pve2")
    new["corosync"]["token"] = 5000
    prod.remember(old, "pve1")
    prod.remember(new, "pve2")
    prod.last["pve2"]["since"] += 60
    assert lookup.cluster(prod, "*", "prod")[1]["token"] == 5000


def test_only_the_nodes_of_the_cluster_are_asked_for_it(fleet):
    fleet.give(TAB, *fleet.pillars)
    good = whole("c007n1", "c007n2")
    good["corosync"]["cluster_name"] = "c007"
    fleet.remember(good, "c007n1", "c007n2", cluster="c007")
    fleet.asked.clear()
    assert fleet.find("c007")[0] == "c007"
    assert fleet.asked == [["c007n1", "c007n2"]]


def test_a_layout_that_was_lost_with_a_part_that_failed_is_missed(prod):
    """What is left of the key may pass its own checks."""
    good, left = whole("pve1", "pve2"), whole("pve1", "pve2")
    good["corosync"]["layouts"]["degraded"] = good["corosync"]["layouts"]["nominal"]
    prod.remember(good, "pve1", "pve2")
    prod.give(left | TAB, "pve1", "pve2")
    assert "degraded" in lookup.cluster(prod, "*", "prod")[1]["layouts"]
    left["corosync"]["layouts"]["degraded"] = left["corosync"]["layouts"]["nominal"]
    left["corosync"]["token"] = 5000
    assert lookup.cluster(prod, "*", "prod")[1]["token"] == 5000, "a newer pillar that is whole counts"


def test_a_node_whose_last_pillar_is_of_another_cluster_does_not_bring_that(prod):
    prod.find()
    prod.give(TAB, "pve1", "pve2")
    prod.remember(whole("pve1", "pve2"), "pve2")
    prod.remember(pillar("test", "pve1"), "pve1")
    assert prod.find("prod") == (*PROD[:2], ["pillar-render"])


@pytest.mark.parametrize("known", [True, False], ids=["index", "no index"])
def test_without_any_good_pillar_the_cluster_is_found_by_what_its_nodes_run(prod, known):
    """For its state; nothing can be planned, and the error says why."""
    if known:
        prod.find()
    prod.give(TAB, "pve1", "pve2", "web1")
    prod.remember(None, "pve1", "pve2")
    for wanted in ("prod", None):
        with pytest.raises(RunError, match="line 5"):
            lookup.cluster(prod, "*", wanted)
        name, own, findings = lookup.cluster(prod, "*", wanted, for_state=True)
        assert name == "prod" and schema.map_minions(own) == {"pve1": "pve1", "pve2": "pve2"}
        assert [(item["code"], item["severity"]) for item in findings] == [("pillar-render", "error")]


def test_the_fleet_has_the_clusters_whose_pillar_does_not_compile(prod):
    prod.give(TAB, "pve1", "pve2")
    with pytest.raises(RunError, match="line 5"):
        lookup.fleet(prod, "*")
    prod.remember(whole("pve1", "pve2"), "pve1")
    prod.remember(None, "pve2")
    assert lookup.fleet(prod, "*") == {"pve1": "prod", "pve2": "prod"}


@pytest.mark.parametrize("known", [True, False], ids=["index", "no index"])
def test_a_part_that_failed_is_told_where_the_key_is_there(prod, known):
    """A warning where the key is whole: a failover does not wait for a pillar of something else."""
    if known:
        prod.find()
    seen = ["pve1"] if known else ["pve1", "pve2"]
    prod.give(whole("pve1", "pve2") | BROKEN, "pve1", "pve2")
    assert told(prod) == [("warning", unrendered(*seen))]
    prod.give(pillar("prod", "pve1", "pve2") | BROKEN, "pve1", "pve2")
    assert told(prod)[0][0] == "error", "what is missing in the key may be in the part that failed"
    prod.give(whole("pve1", "pve2"), "pve1", "pve2")
    assert told(prod) == []


def test_a_node_without_a_pillar_is_told_where_another_has_it(prod):
    prod.give(whole("pve1", "pve2"), "pve2")
    prod.give(BROKEN, "pve1")
    assert told(prod) == [("warning", unrendered("pve1"))]


@pytest.mark.parametrize("has_grains", [True, False])
@pytest.mark.parametrize("left", [{}, whole("pve1", "pve2")], ids=["no key", "key"])
def test_a_retired_minion_causes_no_finding_and_no_second_wait(prod, left, has_grains):
    prod.give(whole("pve1", "pve2"), "pve1", "pve2")
    prod.give(left | BROKEN, "pve0")
    prod.bare = set() if has_grains else {"pve0"}
    assert prod.find() == PROD
    prod.asked.clear()
    assert prod.find() == PROD and not prod.asked


@pytest.mark.parametrize("wanted", [None, "prod"])
def test_the_pillar_of_a_retired_minion_that_only_the_index_lacks_is_not_taken(prod, wanted):
    """Before the pillar was written, the index noted the nodes as minions of no cluster."""
    lookup.put(prod.state_dir(), lookup.FILE, dict.fromkeys(["pve1", "pve2"]))
    nodes = whole("pve1", "pve2")
    prod.give(nodes, "pve1", "pve2")
    prod.give({"corosync": nodes["corosync"] | {"layout": "draft"}}, "pve0")
    assert lookup.cluster(prod, "*", wanted)[1:] == (nodes["corosync"], [])


def test_an_offline_node_without_grains_yields_to_a_node_that_has_them(prod):
    prod.give(pillar("prod", "pve1") | BROKEN, "pve1")
    prod.give(whole("pve1", "pve2"), "pve2")
    prod.bare = {"pve1"}
    assert prod.find() == prod.find() == PROD


def test_a_broken_pillar_of_somebody_else_is_not_told(prod):
    prod.give(BROKEN, "aaa")
    assert told(prod) == [] and "aaa" in prod.compiled


def test_a_cluster_that_is_unknown_as_its_pillars_are_broken_is_told_so(prod):
    """And not as a typing error in its name, where the master has other clusters."""
    prod.give(pillar("lab", "lab1"), "lab1")
    prod.give(BROKEN, "pve1", "pve2")
    with pytest.raises(RunError) as error:
        prod.find("prod")
    assert [item["code"] for item in error.value.findings] == ["cluster-unknown", "pillar-render"]


JUNK = [
    b"",
    b"{",
    b'{"format": 1, "minions": {"pve1": "prod"',
    b"\xff\xfe",
    b"null",
    b"[]",
    b'{"format": 2, "minions": {"pve1": "lab"}}',
    b'{"format": 1, "minions": ["pve1"]}',
    b'{"format": 1, "minions": {"pve1": {"cluster": "prod"}}}',
]


@pytest.mark.parametrize("junk", JUNK, ids=lambda junk: repr(junk[:24]))
@pytest.mark.parametrize("wanted", ["prod", None])
def test_a_torn_or_garbage_index_is_made_anew(prod, junk, wanted):
    (prod.path / lookup.FILE).write_bytes(junk)
    assert prod.find(wanted) == PROD
    assert prod.find(wanted) == PROD and prod.compiled == ["pve1"]
    assert lookup.read(prod.path) == {"pve1": "prod", "pve2": "prod"}


LIES = [{"pve1": "lab", "pve2": None}, {"pve1": None}, {"web": "prod", "gone": "prod"}]


@pytest.mark.parametrize("lie", LIES, ids=str)
@pytest.mark.parametrize("wanted", ["prod", None])
def test_an_index_that_lies_is_healed(prod, lie, wanted):
    prod.give({}, "web")
    lookup.put(prod.path, lookup.FILE, lie)
    if wanted or lie != {"pve1": None}:
        assert prod.find(wanted) == PROD
    assert prod.find("prod") == PROD
    assert prod.find(wanted) == PROD and prod.compiled == ["pve1"]


def test_an_index_that_cannot_be_kept_fails_nothing(prod):
    (prod.path / lookup.FILE).mkdir()
    assert prod.find() == PROD
    assert os.listdir(prod.path) == [lookup.FILE], "no half-written file is left"


def test_two_that_write_at_once_leave_a_whole_index(tmp_path):
    names = [{f"{who}{number}": f"cluster{who}" for number in range(500)} for who in "ab"]
    seen, ended = [], threading.Event()

    def work(minions):
        for _again in range(40):
            lookup.put(tmp_path, lookup.FILE, minions)

    def look():
        while not ended.is_set():
            seen.append(lookup.read(tmp_path))

    reader = threading.Thread(target=look)
    writers = [threading.Thread(target=work, args=(minions,)) for minions in names]
    lookup.put(tmp_path, lookup.FILE, names[0])
    for thread in (reader, *writers):
        thread.start()
    for thread in writers:
        thread.join()
    ended.set()
    reader.join()
    assert seen and all(minions in names for minions in seen)
    assert os.listdir(tmp_path) == [lookup.FILE]


HOSTILE = [
    "a.b",
    "a_b",
    "a b",
    "a/b",
    "..",
    ".",
    ".hidden",
    "",
    "A_B",
    "ä",
    "a'b\"c",
    "a\nb",
    "%2E",
    "~",
    "index.json",
]
HOSTILE += ["x" * 256, "x" * 255 + "y", "ü" * 256, "\udc80"]


def test_every_name_has_a_folder_of_its_own(tmp_path):
    names = [lookup.folder_name(name) for name in HOSTILE]
    assert len(set(names)) == len(HOSTILE)
    for name in names:
        (tmp_path / name).mkdir()
    assert sorted(os.listdir(tmp_path)) == sorted(names)
    assert lookup.FILE not in names and lookup.folder_name("prod-1_a") == "prod-1_a"


@pytest.mark.parametrize("wanted", [None, "prod"])
def test_a_pillar_that_goes_by_grains_is_not_there_after_an_upgrade_of_the_master(prod, wanted):
    prod.find()
    prod.give({}, "pve1", "pve2")
    prod.give(pillar("other", "x1"), *(["x1"] if wanted else []))
    assert "grains" not in prod.refusal(wanted)[1]
    prod.bare = {"pve1", "pve2", "x1"}
    code, text = prod.refusal(wanted)
    assert code == ("cluster-unknown" if wanted else "cluster-none")
    assert text.endswith(format_message("no-grains", text="", minions=["pve1", "pve2"]))
    with pytest.raises(RunError) as error:
        lookup.cluster(prod, "*", wanted)
    assert "salt '*' saltutil.refresh_grains" in error.value.findings[0]["remedy"]
