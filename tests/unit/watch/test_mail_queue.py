"""The watch's queue of mails on the master, and the mails on the firewall rules that it restores."""

import time
from types import SimpleNamespace

import pytest
from pve_corosync.messages import format_message
from pve_corosync.watch import firewall_entries
from pve_corosync.watch.state import DAY_S, State
from pve_corosync.watch.store import Mail, WatchStore

CLOSE, RESTORE = "pve_firewall.close_ports", "pve_firewall.restore_access"


@pytest.fixture
def store(tmp_path, monkeypatch):
    """The store of a watch that sends mails, on a master whose clock stands still."""
    monkeypatch.setattr(time, "time", lambda: 1_800_000_000.0)
    store = WatchStore(SimpleNamespace(state_dir=lambda: str(tmp_path)), "prod")
    store.save(State(senders=["pve1"]))
    return store


def list_mails(store):
    with store.open_mail_queue() as queue:
        return [*queue.values()]


def restore_rules(store, *failing):
    """Have the watch restore both kinds of rules on a node on which some functions fail; return the mails."""

    def call_nodes(names, function, _kwarg, _wait):
        answer = {"return": "ERROR: no space", "retcode": 1} if function in failing else {"return": {}}
        return dict.fromkeys(names, answer)

    node = SimpleNamespace(name="pve1", writable=True, has_open_ports=True, lacks_access_entries=True)
    managed = SimpleNamespace(skip=[], call_nodes=call_nodes)
    observed = SimpleNamespace(answered={"pve1": node})
    firewall_entries.restore(managed, SimpleNamespace(failover="auto"), store, observed)
    return list_mails(store)


def test_mails_of_one_millisecond_are_all_kept_in_their_order(store):
    mails = [Mail(subject=key, body="", key=key, seconds=1) for key in "cab"]
    for mail in mails:
        store.queue_mail(mail)
    assert list_mails(store) == mails
    assert store.has_mail_since(time.time()) and not store.has_mail_since(time.time() + 0.001)


def test_restored_entries_are_mailed_with_their_cause_and_closed_ports_are_not(store):
    (mail,) = restore_rules(store)
    assert mail["subject"] == "prod: cluster.fw had lost the entries for the moved node names"
    assert mail["body"].startswith("The watch has restored the entries")
    assert mail["body"].endswith(format_message("firewall-rewritten/cause"))
    assert (mail["key"], mail["seconds"]) == ("mail/firewall-restored", DAY_S)


def test_each_failed_repair_of_the_firewall_is_mailed_with_its_error(store):
    ports, entries = restore_rules(store, CLOSE, RESTORE)
    assert ports["subject"] == "prod: Corosync's ports are open to everyone"
    assert entries["body"].startswith("The watch could not restore the entries")
    for mail, key in ((ports, "firewall-missing"), (entries, "mail/firewall-lost")):
        assert "pve1" in mail["body"] and "no space" in mail["body"]
        assert (mail["key"], mail["seconds"]) == (key, DAY_S)


def test_a_watch_that_sends_no_mails_queues_none_on_the_firewall(store):
    store.save(State())
    assert not restore_rules(store, CLOSE, RESTORE)
