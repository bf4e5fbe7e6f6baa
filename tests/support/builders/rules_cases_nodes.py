"""Faults of the nodes, each broken once."""

from pve_corosync.tools import datacenter

from tests.support.builders.rules_cases import breaks, local_mode
from tests.support.builders.rules_world import PUBLIC, VRACK, conf, facts, file_facts


@breaks("error node-silent", nodes=3, data={"node": "pve3"})
def silent_node(goal, world):
    del world["nodes"]["pve3"]
    world["silent"] = ["pve3"]


@breaks("error node-silent", nodes=3, data={"node": "pve3"})
def node_that_is_neither_answering_nor_silent(goal, world):
    del world["nodes"]["pve3"]


@breaks("warning node-skipped", nodes=3, skip=["pve3"], data={"node": "pve3"})
def silent_node_skipped(goal, world):
    del world["nodes"]["pve3"]
    world["silent"] = ["pve3"]


@breaks("warning node-skipped", nodes=3, skip=["pve3"], data={"node": "pve3"})
def skipped_node_can_hang_the_others(goal, world):
    silent_node_skipped(goal, world)
    world["nodes"]["pve1"]["package"] = {"version": "3.1.9-pve1", "release": "bookworm"}


@breaks("warning node-skipped", "warning skip-runs", nodes=3, skip="pve3", data={"node": "pve3"})
def skipped_node_runs(goal, world):
    pass


@breaks(
    "warning node-skipped",
    "error skip-between",
    "warning cluster-split",
    "warning no-quorum",
    nodes=3,
    skip="pve3",
    data={"node": "pve3", "with": ["pve1"], "without": ["pve2"]},
)
def skipped_node_between_two(goal, world):
    for name, members in (("pve1", [1, 3]), ("pve2", [2]), ("pve3", [1, 3])):
        quorum = world["nodes"][name]["quorum"]
        quorum |= {"members": members, "total": len(members), "ring_id": f"{members[0]}.2a"}
    world["nodes"]["pve2"]["quorum"]["quorate"] = False
    world["nodes"]["pve2"]["pmxcfs"]["writable"] = False


@breaks("warning node-skipped", "error skip-no-quorum", skip=["pve2"], data={"votes": 1, "quorum": 2})
def skipped_too_many(goal, world):
    del world["nodes"]["pve2"]


@breaks("warning node-skipped", "warning skip-no-quorum", skip=["pve2"], force=["skip-no-quorum"])
def skipped_too_many_by_force(goal, world):
    del world["nodes"]["pve2"]


@breaks("error skip-unknown", skip=["pve9"], data={"value": "pve9"})
def skip_of_nobody(goal, world):
    pass


@breaks("warning skip-unknown", skip=["pve9"], data={"value": "pve9"})
def skip_of_a_node_that_was_removed(goal, world):
    goal["unjoined"] = ("pve9",)


@breaks("error force-unknown", force=["node-silent"], data={"value": "node-silent"})
def force_of_what_cannot_be_forced(goal, world):
    pass


@breaks("error node-unknown", data={"node": "pve9"})
def stranger_answers(goal, world):
    world["nodes"]["pve9"] = facts("pve1") | {"node": "pve9", "minion": "pve9", "addresses": {}}


@breaks("error node-other-name", data={"node": "pve2", "value": "pve1"})
def minion_is_another_node(goal, world):
    world["nodes"]["pve2"]["node"] = "pve1"


@breaks("error minion-other", data={"node": "pve2", "value": "other", "wanted": "pve2"})
def another_minion(goal, world):
    world["nodes"]["pve2"]["minion"] = "other"


@breaks("error alone-not-member", data={"node": "pve2"})
def freshly_installed(goal, world):
    """All that it lacks comes with the join."""
    missing = dict.fromkeys(("runtime", "quorum", "local", "cluster_file", "authkey"))
    world["nodes"]["pve2"] |= missing | {"links": {}, "corosync": {"state": "inactive"}}


@breaks("error alone-not-member", "error conf-none", data={"node": "pve1"})
def no_cluster_yet(goal, world):
    missing = dict.fromkeys(("runtime", "quorum", "local", "cluster_file", "authkey"))
    for row in world["nodes"].values():
        row |= missing | {"links": {}, "corosync": {"state": "inactive"}}


@breaks("error corosync-stopped", data={"node": "pve2", "state": "inactive", "outdated": False})
def corosync_stopped(goal, world):
    world["nodes"]["pve2"] |= {
        "corosync": {"version": "3.1.7", "state": "inactive"},
        "runtime": None,
        "quorum": None,
    }


@breaks(
    "warning corosync-stopped",
    strategy="restart",
    data={"node": "pve2", "state": "inactive", "outdated": False},
)
def corosync_stopped_and_to_be_restarted(goal, world):
    corosync_stopped(goal, world)


@breaks(
    "error corosync-stopped",
    "warning copies-differ",
    data={"node": "pve2", "state": "inactive", "outdated": True},
)
def corosync_stopped_with_an_old_file(goal, world):
    corosync_stopped(goal, world)
    world["nodes"]["pve2"]["local"] = file_facts(conf(version=4))


@breaks("error runtime-unreadable", data={"node": "pve2"})
def runtime_unreadable(goal, world):
    world["nodes"]["pve2"]["runtime"] = None


@breaks("warning pve-not-mounted", data={"node": "pve2"})
def pve_not_mounted(goal, world):
    world["nodes"]["pve2"] |= {
        "pmxcfs": {"mounted": False, "writable": False, "members": None},
        "cluster_file": None,
    }


@breaks("warning pve-not-mounted", data={"node": "pve2"})
def pve_cannot_be_mounted(goal, world):
    pve_not_mounted(goal, world)
    world["nodes"]["pve2"]["has_bare_entries"] = True


@breaks("error pve-not-mounted")
def pve_mounted_on_no_node(goal, world):
    for node in world["nodes"].values():
        node |= {"pmxcfs": {"mounted": False, "writable": False, "members": None}, "cluster_file": None}


@breaks("warning pve-not-mounted", force=["pve-not-mounted"])
def pve_mounted_on_no_node_by_force(goal, world):
    pve_mounted_on_no_node(goal, world)


BUSY_SINCE = 1763900000.25
HUNG = {"state": "hung", "mounted": False, "writable": False, "members": None}


@breaks("warning corosync-paused", data={"node": "pve2", "seconds": [6.1, 3.0]})
def corosync_paused(goal, world):
    world["nodes"]["pve2"]["pauses"] = [{"ago": 50.0, "seconds": 6.1}, {"ago": 90.0, "seconds": 3.0}]


@breaks("error pve-hung", data={"node": "pve2", "quorate": True})
def pve_hung(goal, world):
    world["nodes"]["pve2"] |= {"pmxcfs": dict(HUNG), "cluster_file": None}


@breaks(
    "error run-busy",
    "error cluster-file-missing",
    data={"node": "pve2"},
)
def no_cluster_file_while_a_run_is_under_way(goal, world):
    local_mode(world["nodes"]["pve2"])
    world["nodes"]["pve1"]["busy"] = {"txn": "t1", "by": "master", "since": BUSY_SINCE}


@breaks("warning pve-read-only", data={"node": "pve2"})
def pve_read_only_with_quorum(goal, world):
    world["nodes"]["pve2"]["pmxcfs"]["writable"] = False


@breaks("warning pve-read-only", data={"node": "pve2"})
def pmxcfs_refuses_a_test_write(goal, world):
    world["nodes"]["pve2"] |= {"write_hangs": False, "write_refused": "/etc/pve/priv/lock: EBUSY"}


@breaks(
    "error run-busy",
    data={"node": "pve2", "txn": "t1"},
)
def another_run(goal, world):
    world["nodes"]["pve2"]["busy"] = {"txn": "t1", "by": "master", "since": BUSY_SINCE}


@breaks(
    "warning back-awaited", data={"node": "pve2", "txn": "t1", "layout": "degraded", "due": 1763900000.25}
)
def a_run_that_nobody_has_confirmed(goal, world):
    world["nodes"]["pve2"]["back"] = {"txn": "t1", "layout": "degraded", "due": BUSY_SINCE}


@breaks("warning disk-low", data={"node": "pve2", "lacks": "inodes"})
def few_free_inodes(goal, world):
    world["nodes"]["pve2"]["low_disks"] = [{"folder": "/", "lacks": "inodes", "percent": 4}]


@breaks("warning disk-low", data={"node": "pve2", "lacks": "space"})
def little_free_space(goal, world):
    world["nodes"]["pve2"]["low_disks"] = [{"folder": "/var", "lacks": "space", "percent": 9}]


@breaks("error disk-full", data={"node": "pve2"})
def disk_full(goal, world):
    world["nodes"]["pve2"]["disk"] = "/etc/corosync: No space left on device"
    world["nodes"]["pve2"]["disk_folder"] = "/etc/corosync"


@breaks("error authkey-missing", data={"node": "pve2"})
def authkey_missing(goal, world):
    world["nodes"]["pve2"]["authkey"] = None


@breaks("error authkey-differs", data={"groups": [["pve1"], ["pve2"]]})
def authkey_differs(goal, world):
    world["nodes"]["pve2"]["authkey"]["sha256"] = "cd" * 32


@breaks("warning authkey-mode", data={"node": "pve2", "mode": "0644"})
def authkey_open(goal, world):
    world["nodes"]["pve2"]["authkey"]["mode"] = "0644"


@breaks("warning authkey-mode", data={"node": "pve2", "owner": "salt:salt"})
def authkey_of_another(goal, world):
    world["nodes"]["pve2"]["authkey"]["owner"] = "salt:salt"


@breaks("warning next-start", data={"nodes": ["pve2"], "reason": "unit"})
def networking_that_does_not_start_with_the_node(_, world):
    world["nodes"]["pve2"]["next_boot"]["units"]["networking"] = "disabled"


@breaks("warning name-unknown", data={"node": "pve2", "viewer": "pve2"})
def own_name_unknown(goal, world):
    world["nodes"]["pve2"]["names"]["pve2"] = []


@breaks("info name-unknown")
def other_name_unknown(goal, world):
    world["nodes"]["pve1"]["names"]["pve2"] = []


@breaks("info name-loopback", data={"node": "pve2", "viewer": "pve2", "value": ["127.0.1.1"]})
def name_on_the_loopback(goal, world):
    world["nodes"]["pve2"]["names"]["pve2"] = ["127.0.1.1", VRACK["pve2"]]


@breaks("warning name-loopback", data={"node": "pve2", "viewer": "pve2", "value": ["127.0.1.1"]})
def name_on_the_loopback_alone(goal, world):
    """As cloud-init writes it: pmxcfs does not start again."""
    world["nodes"]["pve2"]["names"]["pve2"] = ["127.0.1.1"]


@breaks(
    "warning names-differ",
    data={"node": "pve2", "answers": {"203.0.113.20": ["pve1"], "10.66.0.2": ["pve2"]}},
)
def names_differ(goal, world):
    """Another node's hosts file is old: PVE asks .members."""
    world["nodes"]["pve1"]["names"]["pve2"] = [PUBLIC["pve2"]]


@breaks("warning name-not-primary", data={"node": "pve2", "value": PUBLIC["pve2"]})
def name_on_another_network(goal, world):
    for row in world["nodes"].values():
        row["pmxcfs"]["members"]["nodelist"]["pve2"]["ip"] = PUBLIC["pve2"]


@breaks("warning name-not-primary", data={"node": "pve2", "value": "203.0.113.20"})
def name_not_primary(goal, world):
    for row in world["nodes"].values():
        row["names"]["pve2"] = [PUBLIC["pve2"]]


@breaks("warning versions-mixed", data={"versions": {"3.1.7": ["pve1"], "3.1.9": ["pve2"]}})
def versions_mixed(goal, world):
    world["nodes"]["pve2"]["corosync"]["version"] = "3.1.9"


@breaks("warning facts-incomplete", data={"node": "pve2"})
def facts_incomplete(goal, world):
    world["nodes"]["pve2"]["problems"] = ["cmapctl: timeout"]


UNDO = "/var/lib/pve-corosync/undo.json"
DAMAGED_UNDO = {"path": UNDO, "backup": f"{UNDO}.damaged-0badcafe"}


@breaks("warning file-damaged", data={"node": "pve2"} | DAMAGED_UNDO)
def a_stored_file_is_damaged(goal, world):
    world["nodes"]["pve2"]["damaged"] = [DAMAGED_UNDO | {"in_place": True}]


@breaks("warning file-damaged", data={"node": "pve2"} | DAMAGED_UNDO)
def a_damaged_file_was_replaced(goal, world):
    world["nodes"]["pve2"]["damaged"] = [DAMAGED_UNDO | {"in_place": False}]


@breaks("warning ceph-noout", data={"node": "pve2", "osds": ["osd.1"]})
def an_interrupted_reboot_left_noout(goal, world):
    world["nodes"]["pve2"]["noout"] = ["osd.1"]


@breaks("error corosync-stopped", data={"node": "pve2", "outdated": True})
def corosync_stopped_by_its_own_file(goal, world):
    corosync_stopped(goal, world)
    world["nodes"]["pve2"]["refused"] = "parse error in config: No interfaces defined"


@breaks("error corosync-stopped", "warning copies-differ", data={"node": "pve2", "outdated": True})
def corosync_stopped_with_an_old_file_that_is_refused(goal, world):
    corosync_stopped_with_an_old_file(goal, world)
    corosync_stopped_by_its_own_file(goal, world)
    world["nodes"]["pve2"]["local"] = file_facts(conf(version=4))


@breaks("error node-silent", nodes=3, data={"node": "pve3", "error": "'corosync.facts' is not available."})
def node_without_the_code(goal, world):
    silent_node(goal, world)
    world["refusals"] = {"pve3": "'corosync.facts' is not available."}


@breaks("error node-silent", nodes=3, data={"node": "pve3", "error": "MemoryError"})
def node_that_refuses(goal, world):
    silent_node(goal, world)
    world["refusals"] = {"pve3": "MemoryError"}


@breaks("error node-silent", nodes=3, data={"node": "pve3"})
def node_that_is_slow(goal, world):
    silent_node(goal, world)
    text = "its machine is up, and too slow to answer corosync.facts"
    world["refusals"] = {"pve3": {"return": text, "code": "slow"}}


@breaks("warning pve-not-mounted", data={"node": "pve2"})
def pve_that_gives_no_answer(goal, world):
    pve_not_mounted(goal, world)
    world["nodes"]["pve2"]["pmxcfs"]["said"] = "Transport endpoint is not connected"


@breaks("warning force-unknown", force=["node-silence"], data={"value": "node-silence"})
def force_of_no_code(goal, world):
    pass


@breaks("error node-other-name", data={"value": "other"})
def minion_is_a_node_that_nobody_knows(goal, world):
    world["nodes"]["pve2"]["node"] = "other"


def renamed(world, old, new):
    """It has another name in the cluster than in the pillar."""
    text = conf(nodes=3).replace(f"name: {old}\n", f"name: {new}\n")
    for row in world["nodes"].values():
        row["local"] = row["cluster_file"] = file_facts(text)
        row["runtime"]["nodes"][new] = row["runtime"]["nodes"].pop(old)
    world["nodes"][old]["node"] = new


@breaks("error node-not-in-cluster", nodes=3, data={"node": "pve2"})
def node_renamed(goal, world):
    renamed(world, "pve2", "node2")


@breaks("error node-not-in-cluster", nodes=3, data={"node": "pve2"})
def node_renamed_and_its_minion_not(goal, world):
    renamed(world, "pve2", "node2")
    goal["nodes"]["pve2"]["minion"] = world["nodes"]["pve2"]["minion"] = "host2"


@breaks("error node-not-in-cluster", "error alone-not-member", nodes=3, data={"node": "pve3"})
def node_that_is_to_join(goal, world):
    missing = dict.fromkeys(("runtime", "quorum", "local", "cluster_file", "authkey"))
    world["nodes"] |= {name: facts(name, 2) for name in ("pve1", "pve2")}
    world["nodes"]["pve3"] |= missing | {"links": {}, "corosync": {"state": "inactive"}}


@breaks(
    "error node-not-in-cluster",
    "warning cluster-split",
    "warning copies-differ",
    nodes=3,
    data={"node": "pve3"},
)
def removed_node_with_its_old_file(goal, world):
    for name in ("pve1", "pve2"):
        world["nodes"][name] = facts(name, 2, conf(version=7))


@breaks("error node-not-in-pillar", "error node-unknown", nodes=3, data={"node": "pve3"})
def node_of_the_nodelist_that_is_gone(goal, world):
    del goal["nodes"]["pve3"]
    for link in goal["links"].values():
        del link["addresses"]["pve3"]
    for row in world["nodes"].values():
        row["quorum"]["members"] = [1, 2]


@breaks("info migration-clear", name="degraded", data={"users": ["migration", "replication"]})
def guests_that_would_go_in_clear(goal, world):
    for row in world["nodes"].values():
        row["pmxcfs"]["members"]["nodelist"] = {}  # a name that is known to move would have them encrypted
        row["datacenter"] = datacenter.settings("migration: insecure\nreplication: insecure")


@breaks("warning migration-clear", name="degraded", data={"users": ["migration", "replication"]})
def guests_that_go_in_clear(goal, world):
    for row in world["nodes"].values():
        row["datacenter"] = datacenter.settings("migration: insecure\nreplication: insecure")
        row["names"] = {name: [PUBLIC[name]] for name in row["names"]}
        for name, entry in row["pmxcfs"]["members"]["nodelist"].items():
            entry["ip"] = PUBLIC[name]


@breaks("info datacenter-network-elsewhere", name="degraded", data={"network": "10.66.0.0/24"})
def replication_on_a_network_that_the_layout_leaves(goal, world):
    for row in world["nodes"].values():
        row["datacenter"] = datacenter.settings("replication: secure,network=10.66.0.0/24")


@breaks("warning clock-differs", nodes=3, data={"nodes": ["pve3"], "seconds": 2592000})
def clock_of_one_node(goal, world):
    """A flat battery and no NTP: certificates are "not yet valid", and PVE refuses its tickets."""
    world["nodes"]["pve3"]["time"] -= 30 * 86400


@breaks("warning clock-differs", data={"nodes": ["pve1", "pve2"], "seconds": 90})
def clocks_of_two_nodes(goal, world):
    """Nobody knows which one is right."""
    world["nodes"]["pve2"]["time"] += 90
