"""The firewall keeps the master in: its replies are accepted, and a table that blocks it is rolled back."""

import collections
import json
import os
import re
import shutil

import pytest
import salt.channel.client
import salt.crypt
import salt.exceptions
import salt.utils.event
import salt.utils.yaml
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._pve_world import REPO
from tests.support.fakes.firewall_node import MANAGEMENT, apply, build_node, turn_on
from tests.support.salt_loaders import build_minion_opts, load_minion

pytestmark = [pytest.mark.slow, pytest.mark.releases]


@pytest.fixture
def node(tmp_path, monkeypatch):
    with build_node(tmp_path, monkeypatch) as world:
        yield world


@pytest.fixture
def mastered(node, monkeypatch):
    """The node has a master, which answers unless ``$WORLD/deaf`` exists; ``systemd-run`` is noted."""
    node.tool("systemd-run", 'test ! -e "$WORLD/no-systemd" || { echo "no bus" >&2; exit 1; }')
    salt = node.salt
    sent = []

    def send(tag, data, preload=None):
        assert preload, "Salt would only ask this node's minion"
        sent.append(tag)
        if (node.bin.parent / "deaf").exists():
            raise OSError("no answer")
        return True

    assert "pve_firewall.apply" in salt  # loads the file
    scope = salt._dict["pve_firewall.apply"].__globals__
    monkeypatch.setitem(scope, "__salt__", collections.ChainMap({"event.send": send}, salt))
    monkeypatch.setitem(scope, "__opts__", {**scope["__opts__"], "file_client": "remote"})
    node.sent = sent
    return node


def connect_to(node, **opts):
    """Give the minion of the fixture ``mastered`` other settings."""
    node.salt._dict["pve_firewall.apply"].__globals__["__opts__"].update(opts)


def test_host_fw_accepts_the_replies_of_the_master_and_of_nobody_else(mastered):
    turn_on(mastered)
    theirs = "[RULES]\nIN DROP -p tcp # mine\n"
    host_fw = mastered.file("etc/pve/nodes/pve1/host.fw", theirs)
    connect_to(mastered, master="salt")
    mastered.tool("getent", "echo 192.0.2.10 STREAM salt")
    assert "-source 192.0.2.10" in apply(mastered, test=True)["diff"] and host_fw.read_text() == theirs
    assert apply(mastered)["changed"] and not apply(mastered)["changed"]
    assert [line.partition(" -log")[0] for line in host_fw.read_text().splitlines()[1:]] == [
        "IN ACCEPT -source 192.0.2.10 -p tcp -dport 32768:65535 -sport 4505",
        "IN ACCEPT -source 192.0.2.10 -p tcp -dport 32768:65535 -sport 4506",
        "IN DROP -p tcp # mine",
    ]
    mastered.tool("getent", "exit 2")
    done = apply(mastered)
    assert not done["changed"] and "salt resolves to no address" in " ".join(done["notes"])
    assert "nodes/pve1/host.fw" in mastered.salt["pve_firewall.remove"]()["removed"]
    assert host_fw.read_text() == theirs


def test_every_master_of_a_minion_gets_its_rules_whichever_sends_the_job(mastered):
    turn_on(mastered)
    config = mastered.file("etc/salt/minion", "master: ['192.0.2.10', '192.0.2.11:4606']\n")
    connect_to(mastered, master="192.0.2.10", multimaster=True, conf_file=str(config))
    apply(mastered)
    host_fw = mastered.pve / "nodes/pve1/host.fw"
    assert set(re.findall(r"-source (\S+)", host_fw.read_text())) == {"192.0.2.10", "192.0.2.11"}
    assert "-sport 4606" in host_fw.read_text()
    connect_to(mastered, master="192.0.2.11:4606")
    assert not apply(mastered)["changed"]
    mastered.salt["pve_firewall.remove"]()
    assert not host_fw.exists()


def kept_text(node):
    path = node.root / "etc/pve-corosync/firewall.nft"
    return path.read_text() if path.exists() else None


def armed(node):
    return (node.root / "run/pve-corosync/undo/firewall.json").exists()


def test_a_table_stays_when_the_master_answers_after_it(mastered):
    assert apply(mastered)["changed"]
    (call,) = mastered.calls("systemd-run")
    assert "--unit=pve-corosync-firewall-undo --on-active=60" in call
    folder = os.path.dirname(mastered.salt.opts["conf_file"])
    assert call.endswith(f"--config-dir={folder} --local pve_firewall.undo_change"), "this minion's own"
    assert mastered.sent == ["corosync/firewall/loaded"] and not armed(mastered)
    assert mastered.calls("systemctl stop pve-corosync-firewall-undo.timer")
    assert apply(mastered)["changed"] is False and len(mastered.calls("systemd-run")) == 1


def test_the_masters_own_answer_counts_and_not_that_of_the_minion_here(mastered, monkeypatch):
    """Salt's event.send in a job of the minion, whose own bus takes everything; the master is away."""

    class Bus:
        def __init__(self, *_args, **_kwargs):
            pass

        __enter__ = __exit__ = lambda self, *_: self

        def fire_event(self, *_args):
            return True

    class Away(Bus):
        def send(self, *_args, **_kwargs):
            raise salt.exceptions.SaltReqTimeoutError("Message timed out")

    opts = build_minion_opts(mastered.root, file_client="remote") | {"__cli": "salt-minion"}
    send = load_minion(opts).modules["event.send"]
    monkeypatch.setitem(send.__globals__["__opts__"], "master_uri", "tcp://192.0.2.1:4506")
    monkeypatch.setattr(salt.utils.event, "MinionEvent", Bus)
    monkeypatch.setattr(salt.crypt, "SAuth", Bus)
    monkeypatch.setattr(salt.channel.client.ReqChannel, "factory", Away)
    scope = mastered.salt["pve_firewall.apply"].__globals__
    monkeypatch.setitem(scope, "__salt__", collections.ChainMap({"event.send": send}, mastered.salt))
    with pytest.raises(CommandExecutionError, match="the master was not reached"):
        apply(mastered)
    assert armed(mastered)


def test_a_table_that_blocks_the_master_is_rolled_back(mastered):
    apply(mastered)
    before = kept_text(mastered)
    (mastered.bin.parent / "deaf").touch()
    with pytest.raises(CommandExecutionError, match="undoes itself within 60 s"):
        apply(mastered, management=["203.0.113.0/24"])
    assert mastered.salt["pve_firewall.state"]()["nft"]["management"] == ["203.0.113.0/24"]
    assert armed(mastered) and kept_text(mastered) == before, "a reboot in that minute loads the one before"
    assert mastered.salt["pve_firewall.undo_change"]() is True  # the timer
    assert kept_text(mastered) == before and not armed(mastered)
    assert mastered.salt["pve_firewall.state"]()["nft"]["management"] == MANAGEMENT
    assert mastered.salt["pve_firewall.undo_change"]() is False, "only once"


def test_the_rollback_of_the_first_table_removes_it(mastered):
    (mastered.bin.parent / "deaf").touch()
    with pytest.raises(CommandExecutionError):
        apply(mastered)
    mastered.salt["pve_firewall.undo_change"]()
    ret = mastered.salt["pve_firewall.state"]()
    assert ret["nft"] is None and not ret["persistent"] and kept_text(mastered) is None


def test_a_removal_that_failed_is_tried_again_by_the_next_undo(mastered):
    """The first table of all keeps the master out, and nft is busy when the timer comes."""
    (mastered.bin.parent / "deaf").touch()
    with pytest.raises(CommandExecutionError):
        apply(mastered)
    real = (mastered.bin / "nft").read_text()
    mastered.tool(
        "nft", 'case "$*" in "-f -") echo "Error: busy" >&2; exit 1 ;; esac\n' + real.split("\n", 2)[2]
    )
    for undo in ("undo_change", "remove"):
        with pytest.raises(CommandExecutionError, match="busy"):
            mastered.salt[f"pve_firewall.{undo}"]()
        assert armed(mastered), undo
    (mastered.bin / "nft").write_text(real)
    assert mastered.salt["pve_firewall.undo_change"]() is True and not armed(mastered)
    assert mastered.salt["pve_firewall.state"]()["nft"] is None


def test_a_table_loaded_with_confirm_needs_a_confirmation(mastered):
    done = apply(mastered, confirm=120)
    assert "undoes itself in 120 s unless" in done["notes"][0] and armed(mastered)
    assert "--on-active=120" in mastered.calls("systemd-run")[0] and mastered.sent == []
    done = apply(mastered)
    assert done["changed"] is False and "undoes itself unless: salt" in done["notes"][0], "a highstate"
    # a further change keeps the first state as the one to return to, and waits for someone as the first does
    done = apply(mastered, management=["203.0.113.0/24"])
    assert "undoes itself in 120 s unless" in done["notes"][0] and kept_text(mastered) is None
    mastered.salt["pve_firewall.undo_change"]()
    assert kept_text(mastered) is None
    apply(mastered, confirm=120)
    assert mastered.salt["pve_firewall.confirm"]() is True and not armed(mastered)
    assert mastered.salt["pve_firewall.undo_change"]() is False and kept_text(mastered)
    assert mastered.salt["pve_firewall.confirm"]() is False
    ret = mastered.salt["pve_firewall.state"]()
    assert ret["persistent"] and apply(mastered)["changed"] is False


def test_a_table_pending_from_before_the_upgrade_is_rolled_back_permanently(mastered):
    """An earlier release kept the new table at once, and noted no time for the confirmation."""
    apply(mastered, management=["203.0.113.0/24"])
    shutil.copytree(REPO / "tests/compat/stored/cbbb383-node", mastered.root, dirs_exist_ok=True)
    before = json.loads((mastered.root / "run/pve-corosync/undo/firewall.json").read_text())["text"]
    done = apply(mastered, management=["203.0.113.0/24"])
    assert "undoes itself in 60 s unless: salt" in done["notes"][0] and armed(mastered)
    assert mastered.salt["pve_firewall.undo_change"]() is True
    assert mastered.salt["pve_firewall.state"]()["nft"]["management"] == MANAGEMENT
    assert kept_text(mastered) == before, "the next boot loads it"


def test_a_table_removed_while_its_rollback_is_pending_is_not_restored(mastered):
    apply(mastered)
    apply(mastered, confirm=120, management=["203.0.113.0/24"])
    mastered.salt["pve_firewall.remove"]()
    assert mastered.salt["pve_firewall.undo_change"]() is False
    assert mastered.salt["pve_firewall.state"]()["nft"] is None
    assert not (mastered.root / "etc/pve-corosync").exists()


def test_a_second_run_asks_the_master_that_did_not_answer_the_first(mastered):
    (mastered.bin.parent / "deaf").touch()
    for _ in range(2):
        with pytest.raises(CommandExecutionError, match="undoes itself within 60 s"):
            apply(mastered)
    (mastered.bin.parent / "deaf").unlink()
    assert apply(mastered)["changed"] is False and not armed(mastered) and kept_text(mastered)


def test_a_table_loaded_at_the_console_stays(mastered, monkeypatch):
    """The undo of the run before, whose master did not answer, would take it back a minute later."""
    (mastered.bin.parent / "deaf").touch()
    with pytest.raises(CommandExecutionError):
        apply(mastered)
    scope = mastered.salt["pve_firewall.apply"].__globals__
    monkeypatch.setitem(scope, "__opts__", {**scope["__opts__"], "file_client": "local"})
    apply(mastered, management=["203.0.113.0/24"])
    assert not armed(mastered) and "203.0.113.0/24" in kept_text(mastered)


def test_without_a_timer_nothing_is_changed(mastered):
    (mastered.bin.parent / "no-systemd").touch()
    with pytest.raises(CommandExecutionError, match="nothing was changed: systemd-run: .*no bus"):
        apply(mastered)
    assert kept_text(mastered) is None


@pytest.mark.parametrize("confirm", [0, "soon", True, 10**6])
def test_invalid_seconds_are_refused(node, confirm):
    with pytest.raises(SaltInvocationError, match="allowed: seconds"):
        apply(node, confirm=confirm)
