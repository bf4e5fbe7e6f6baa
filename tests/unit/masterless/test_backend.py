"""A console's calls to its peers while one of them stalls the others."""

import functools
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


def test_a_block_without_grace_reaches_a_slow_member_but_does_not_wait_for_it():
    is_over, has_blocked = threading.Event(), threading.Event()

    def salt(*_call):
        is_over.wait(30)
        has_blocked.set()
        return {"return": {"blocked": True}, "success": True}

    backend = mock.Mock()
    backend.request.node_name, backend.sight.peers.salt = "pve1", salt
    backend._here.return_value = {"return": {"blocked": True}, "success": True}
    backend._call_here_first = functools.partial(LocalBackend._call_here_first, backend)
    call = {"request": b'{"ends": {}}'.hex()}
    answers = LocalBackend.call_nodes(backend, ["pve1", "pve2"], "corosync.abandon_links", call, 9, grace=0)
    is_over.set()
    assert answers.keys() == {"pve1"} and has_blocked.wait(30)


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
