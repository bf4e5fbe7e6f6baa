"""Nodes that were renamed, renumbered, removed or come back old: known by what did not change."""

from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.diagnosis import status
from pve_corosync.findings import errors
from pve_corosync.pillar.config import parse_pillar

from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import conf, facts, observed, pillar


def judged(given, seen, silent=()):
    """The status as the master makes it: the minions answer, and the pillar says whose they are."""
    minions = {name: row.get("minion", name) for name, row in given["nodes"].items()}
    responses = {name: {"return": seen[name]} for name in minions if name in seen and name not in silent}
    world, findings = decode_cluster(minions, responses)
    found = status.build_status("prod", parse_pillar(given), as_cluster(world), findings)
    return found, errors(found["findings"])


def renamed(old, new):
    """What the minions answer after a node got another name in the cluster."""
    text = conf(nodes=3).replace(f"name: {old}\n", f"name: {new}\n")
    seen = observed(3)["nodes"]
    for name, row in seen.items():
        row["local"]["text"] = row["cluster_file"]["text"] = text
        row["node"] = new if name == old else name
        nodes = row["runtime"]["nodes"]
        row["runtime"]["nodes"] = {new if key == old else key: value for key, value in nodes.items()}
        row["links"] = {new if key == old else key: value for key, value in row["links"].items()}
    return seen


def renames(item):
    return {"corosync:nodes:pve2", "node2"} <= set(item["remedy"].replace(",", "").split())


def test_a_renamed_node_is_renamed_in_the_pillar():
    """`pvecm delnode` of the new name would throw a living member out."""
    found, bad = judged(pillar(3), renamed("pve2", "node2"))
    assert [item["code"] for item in bad] == ["node-misnamed", "node-not-in-cluster"]
    assert all(renames(item) for item in bad) and "minion: pve2" in bad[1]["remedy"]
    assert bad[1]["remedy"] in found["verdict"]["also"]


def test_a_renamed_node_that_is_unreachable_is_known_by_its_address():
    _, bad = judged(pillar(3), renamed("pve2", "node2"), silent=["pve2"])
    assert any(renames(item) for item in bad)
    assert "delnode" not in " ".join(item["remedy"] for item in bad)


def test_the_minions_of_two_nodes_are_mixed_up():
    seen = observed(3)["nodes"]
    seen["pve1"], seen["pve2"] = seen["pve2"] | {"minion": "pve1"}, seen["pve1"] | {"minion": "pve2"}
    _, bad = judged(pillar(3), seen)
    minions = {
        item["data"]["node"]: item["data"]["value"] for item in bad if item["code"] == "node-other-name"
    }
    assert minions == {"pve1": "pve2", "pve2": "pve1"}


def test_a_renumbered_node_is_renumbered_in_the_pillar():
    """It left and joined again, and got another id."""
    given = pillar(3)
    given["nodes"]["pve2"]["nodeid"] = 9
    _, bad = judged(given, observed(3)["nodes"])
    assert [item["data"] for item in bad] == [{"node": "pve2", "pillar": 9, "nodelist": 2}]


def test_a_removed_node_is_dropped_from_the_pillar():
    """It was taken out with `pvecm delnode` and is off."""
    found, bad = judged(pillar(3), observed(2)["nodes"])
    assert [item["code"] for item in bad] == ["node-not-in-cluster"]
    assert "corosync:nodes:pve3" in bad[0]["remedy"] and "corosync.rebuild" in bad[0]["remedy"]
    assert bad[0]["remedy"] in found["verdict"]["also"]


def test_a_removed_node_that_comes_back_old_is_not_believed():
    """It was off when it was taken out, and starts with its old file: it alone lists itself."""
    seen = observed(2, conf(version=7))["nodes"]
    seen["pve3"] = facts("pve3", 3, conf(nodes=3, version=5))
    seen["pve3"]["quorum"] |= {"quorate": False, "members": [3], "total": 1, "ring_id": "3.5"}
    for rows in seen["pve3"]["links"].values():
        rows[0]["connected"] = False
    found, bad = judged(pillar(3), seen)
    assert (bad[0]["code"], bad[0]["data"]) == ("node-not-in-cluster", {"node": "pve3"})
    assert "config_version" not in bad[0]["remedy"] and "corosync:nodes:pve3" in bad[0]["remedy"]
    assert found["verdict"]["kind"] == "wrong"


def test_a_member_that_the_pillar_lacks_is_not_thrown_out():
    _, bad = judged(pillar(2), observed(3)["nodes"])
    (item,) = [item for item in bad if item["code"] == "node-not-in-pillar"]
    assert "delnode" not in item["remedy"] and "corosync:nodes:pve3" in item["remedy"]
    seen = observed(3)["nodes"]
    for row in seen.values():
        row["quorum"]["members"] = [1, 2]
    _, bad = judged(pillar(2), seen)
    (item,) = [item for item in bad if item["code"] == "node-not-in-pillar"]
    assert "pvecm delnode pve3" in item["remedy"]
