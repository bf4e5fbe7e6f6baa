"""A write to /etc/pve that pve-cluster's stop interrupts must not keep it from starting again."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.cluster import wait_for

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]


def test_pve_cluster_starts_after_a_stop_during_the_wait_for_a_lock(lab):
    text = lab.read("pve1", "/etc/pve/corosync.conf")
    newer = re.sub(r"config_version: \d+", "config_version: 999", text)
    write = ["salt-call", "--local", "pmxcfs.write_conf", f"conf={json.dumps(newer)}"]

    def is_waiting():
        return "/pvecm.lock" in lab.exec("pve1", ["sh", "-c", "ls -l /proc/[0-9]*/fd"]).stdout

    lab.exec("pve2", ["mkdir", "/etc/pve/priv/lock/file-corosync_conf"], check=True)
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(lab.exec, "pve1", write)
        wait_for(lambda: writer.done() or is_waiting(), 30, what="the writer to wait for the lock")
        assert not writer.done(), writer.result()
        lab.exec("pve1", ["systemctl", "stop", "pve-cluster"], check=True)

    lab.exec("pve1", ["systemctl", "start", "pve-cluster"], check=True)
    assert lab.read("pve1", "/etc/pve/corosync.conf") == text
    assert writer.result().returncode == 1 and "systemctl status pve-cluster" in writer.result().stderr
