"""cluster.compat: what earlier releases take and answer; tests/functional has whole nodes of them."""

import pytest
from pve_corosync.cluster import compat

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
    told = [
        (list(names), set(taken))
        for names, taken in compat.split_call(function, kwarg, list(nodes), reported)
    ]
    assert told == (expected or [(["a"], {"number"}), (["b"], {"wait", "number"})])


@pytest.mark.parametrize(
    "version, encrypts", [("3.1.9", False), ("3.1.10", False), ("3.1.11", True), (None, False)]
)
def test_the_version_tells_whether_an_older_node_encrypts(version, encrypts):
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
