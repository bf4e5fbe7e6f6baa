"""A console's calls to its peers while one of them stalls the others."""

import threading
from unittest import mock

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
