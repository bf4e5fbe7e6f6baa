"""A console's calls to its peers while one of them stalls the others."""

import queue
import threading
from unittest import mock

import pytest
from pve_corosync.masterless.backend import LocalBackend


def test_a_test_write_waits_for_a_slow_login_only_briefly_after_the_first_answer():
    is_over = threading.Event()

    def salt(name, *_call):
        if name == "pve2":
            is_over.wait(30)
        return {"return": {"can_write": False}, "success": name != "pve4"}

    backend = mock.Mock()
    backend.request.node_name, backend.sight.peers.salt = "pve3", salt
    call = {"request": b'{"seconds": 6}'.hex()}
    answers = LocalBackend._call_here_first(
        backend, ["pve1", "pve2", "pve4"], "corosync.try_write", call, 9, 0.2
    )
    is_over.set()
    assert answers.keys() == {"pve1", "pve4"}


def test_a_slow_member_delays_no_block_and_gets_its_orders_in_sequence():
    has_begun, is_over, received = threading.Event(), threading.Event(), queue.Queue()

    def salt(_name, function, *_call):
        if function == "corosync.abandon_links":
            has_begun.set()
            is_over.wait(30)
        received.put(function)
        return {"return": {}, "success": True}

    request = mock.Mock(node_name="pve1")
    with mock.patch.multiple("pve_corosync.masterless.backend", Sight=mock.DEFAULT, NodeJournal=mock.DEFAULT):
        backend = LocalBackend(request, {}, (), "run1")
    backend.sight.peers.salt = salt
    orders = ["corosync.abandon_links", "corosync.step_back"]
    for function in orders:
        answers = backend.call_nodes(["pve1", "pve2"], function, {"request": b"{}".hex()}, 9, grace=0.1)
        assert answers.keys() == {"pve1"} and has_begun.wait(30)
    is_over.set()
    assert [received.get(timeout=30) for _ in orders] == orders


@pytest.mark.parametrize(("writer", "asked"), [("pve1", {"pve1", "pve3"}), ("pve3", {"pve3"})])
def test_a_write_that_passes_ends_the_test_at_once(writer, asked):
    is_over, called = threading.Event(), set()

    def try_write(name, *_call):
        called.add(name)
        if name != writer:
            is_over.wait(30)
        return {"return": {"can_write": name == writer}, "success": True}

    backend = mock.Mock()
    backend.request.node_name, backend.sight.peers.salt = "pve3", try_write
    backend._here = lambda *_call: try_write("pve3")
    call = {"request": b'{"seconds": 6}'.hex()}
    answers = LocalBackend._call_here_first(backend, ["pve1", "pve3"], "corosync.try_write", call, 9, 0.2)
    is_over.set()
    assert (answers.keys(), called) == ({writer}, asked)


def test_after_a_stop_the_peers_test_their_writes_although_this_node_can_write():
    is_asked = threading.Event()
    backend = mock.Mock()
    backend.request.node_name = "pve1"
    backend._here = lambda *_call: {"return": {"can_write": True}, "success": True}
    backend.sight.peers.salt = lambda *_call: is_asked.set() or backend._here()
    call = {"request": b'{"seconds": 15, "is_after_stop": true}'.hex()}
    LocalBackend._call_here_first(backend, ["pve1", "pve2"], "corosync.try_write", call, 9, 0.2)
    assert is_asked.wait(30)
