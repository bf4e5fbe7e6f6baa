"""A step on a node whose corosync.conf has the cluster's key in it."""

import pytest
from pve_corosync import conf as corosync_conf
from salt.exceptions import CommandExecutionError

from tests.support.fakes._corosync_world import PUBLIC, VRACK, Node, conf, step
from tests.support.repeats import repeat_nightly

KEY = "Marker/" + "k3y+" * 32
BOTH = {0: VRACK, 2: PUBLIC}


def text(version, links=None, key=KEY):
    return conf(version, links, extra=f"  key: {key}\n")


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    node = Node(tmp_path, monkeypatch)
    node.local.write_text(text(5))
    node.cluster.write_text(text(5))
    return node


def test_facts_have_the_digest_of_the_file_and_not_its_key(node):
    facts = node.salt["corosync.facts"]()
    assert facts["local"]["text"] == corosync_conf.hide(text(5)) and "Marker" not in repr(facts)
    assert facts["local"]["sha256"] == facts["cluster_file"]["sha256"] == node.salt["pmxcfs.conf"]()["sha256"]
    assert "Marker" not in repr([node.salt["pmxcfs.conf"](), node.salt["pmxcfs.files"]("corosync.conf")])
    node.local.write_text(text(5, key=KEY[::-1]))
    other = node.salt["corosync.facts"]()["local"]
    assert other["sha256"] != facts["local"]["sha256"] and other["text"] != facts["local"]["text"]


@pytest.mark.slow
def test_a_step_writes_the_nodes_own_key(node):
    facts = node.salt["corosync.facts"]()
    new = step(1, "local", corosync_conf.hide(text(6, BOTH)), 6, (0, 2))
    new["starts_from"] = [facts["local"]["sha256"]]
    node.local.chmod(0o600)
    assert node.salt["corosync.stage"]("run1", [new])["ok"]
    outcome = node.salt["corosync.step"]("run1", new)
    assert outcome["ok"] and "Marker" not in repr(outcome)
    assert node.local.read_text() == text(6, BOTH) and node.local.stat().st_mode & 0o777 == 0o600
    assert [path.read_text() for path in node.backups] == [text(5)]
    assert {path.stat().st_mode & 0o777 for path in node.backups} == {0o600}
    kept = [path for path in node.root.rglob("*") if path.is_file() and "Marker" in path.read_text("latin-1")]
    assert all(path.name.startswith("corosync.conf") for path in kept)


def test_the_key_is_taken_from_the_cluster_file_or_a_backup_where_the_local_file_lacks_it(node):
    hidden = corosync_conf.hide(text(6))
    node.local.write_text(text(5, key="x" * 128))
    assert node.salt["corosync.check"](hidden)["ok"]
    node.cluster.unlink()
    with pytest.raises(CommandExecutionError, match=r"does not have the key \(totem.key\) .* by scp"):
        node.salt["corosync.check"](hidden)
    node.file(
        "var/lib/pve-corosync/backups/corosync.conf.local.20261222T150801000000Z.000001.01234567", text(3)
    )
    assert node.salt["corosync.check"](hidden)["ok"]


@pytest.mark.slow
@pytest.mark.parametrize("quorate", repeat_nightly(True, False))
@pytest.mark.slow
def test_a_run_without_a_master_shows_no_key_and_keeps_it(pair, quorate):
    text = pair.one.local.read_text().replace("totem {\n", f"totem {{\n  key: {KEY}\n")
    for node in pair.both:
        node.local.write_text(text)
        node.cluster.write_text(text)
    if not quorate:
        pair.quorum(False, dead=[0])
    with pair.pmxcfs():
        ret = pair.call("corosync.apply", "degraded", degraded=not quorate)
    assert "Marker" not in repr(ret)
    written = pair.one.local.read_text()
    assert corosync_conf.parse(written).version > 5 and f"  key: {KEY}\n" in written, ret
