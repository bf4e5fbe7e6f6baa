"""cluster.compat: what earlier releases take and answer; tests/functional has whole nodes of them."""

import pytest
from pve_corosync.cluster import certificates, compat

FIRST, SECOND, TODAY = {"local"}, {"local", "code"}, {"local", "code", "reached"}
BACK = {"layout": "nominal"}


@pytest.mark.parametrize(
    "function, kwarg, nodes, expected",
    [
        ("corosync.finish", {"txn": "1", "reached": {}}, {"a": TODAY}, [(["a"], {"txn", "reached"})]),
        ("corosync.finish", {"txn": "1", "reached": {}}, {"a": FIRST, "b": FIRST}, [(["a", "b"], {"txn"})]),
        (
            "corosync.finish",
            {"txn": "1", "reached": {}},
            {"a": TODAY, "b": SECOND},
            [(["b"], {"txn"}), (["a"], {"txn", "reached"})],
        ),
        ("corosync.finish", {"txn": "1"}, {"a": FIRST, "b": TODAY}, [(["a", "b"], {"txn"})]),
        ("corosync.stage", {"txn": "1", "back": BACK}, {"a": FIRST, "b": TODAY}, [(["a", "b"], {"txn"})]),
        ("corosync.stage", {"back": BACK | {"confirm": 60}}, {"a": FIRST}, [(["a"], {"back"})]),
        ("corosync.outcome", {"wait": 3, "number": 1}, {"a": FIRST, "b": None}, None),
    ],
)
def test_nodes_are_given_the_arguments_that_their_code_takes(function, kwarg, nodes, expected):
    reported = {name: keys for name, keys in nodes.items() if keys}
    entries = [
        (list(names), set(taken))
        for names, taken in compat.split_call(function, kwarg, list(nodes), reported)
    ]
    assert entries == (expected or [(["a"], {"number"}), (["b"], {"wait", "number"})])


@pytest.mark.parametrize(
    "version, encrypts", [("3.1.9", False), ("3.1.10", False), ("3.1.11", True), (None, False)]
)
def test_the_version_shows_whether_an_older_node_encrypts(version, encrypts):
    assert compat.convert_facts({"corosync": {"version": version}})["corosync"]["encrypts"] is encrypts
    assert (
        compat.convert_facts({"corosync": {"version": version, "encrypts": True}})["corosync"]["encrypts"]
        is True
    )


def test_a_key_that_an_older_node_reports_is_in_all_copies():
    key = "k" * 200
    open_one = f"totem {{\n  key: {key}\n}}\n"
    nodes = [
        {"local": {"text": text}, "cluster_file": None} for text in (open_one, compat.conf.hide(open_one))
    ]
    compat.restore_keys(nodes)
    assert [node["local"]["text"] for node in nodes] == [open_one, open_one]


@pytest.mark.parametrize(
    "facts, folder",
    [
        ({"disk": "/etc/corosync: No space left on device"}, "/etc/corosync"),
        ({"disk": "no room: none at all", "disk_folder": "/var/lib"}, "/var/lib"),
        ({"disk": ""}, None),
    ],
)
def test_the_full_folder_is_read_from_the_text_only_for_an_older_node(facts, folder):
    assert compat.convert_facts(facts).get("disk_folder") == folder


def test_a_kept_certificate_leaves_the_problems_of_the_host_keys():
    answer = {
        "problems": ["certificate: it lacks the name", "no host key"],
        "host_key_problems": ["no host key"],
    }
    answer |= {"certificate": {"days_left": 9}, "foreign": True, "faults": ["it lacks the name"]}
    answer["to_update"] = answer["problems"]
    accepted = certificates.accept_kept(answer, keep=False)
    assert accepted["problems"] == accepted["to_update"] == ["no host key"]
    assert accepted["kept"] == {"reason": "foreign", "faults": ["it lacks the name"], "is_expired": False}
