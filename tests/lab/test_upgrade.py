"""An upgrade of real nodes whose watch is on, the way back, and up again."""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from links import DEGRADED
from watching import acted, brought, forgotten, in_force, restart_master

from lab.host import REPO
from lab.seed import MASTER, SOURCE

sys.path.insert(0, str(REPO / "tests/compat"))

import releases  # noqa: E402

OLD = "196f9fa"
ROOTS = "/etc/salt/master.d/roots.conf"


@pytest.fixture
def earlier(booted_lab):
    """A cluster that an earlier release watches, with metrics; its minions have never had another one."""
    lab, folder = booted_lab, f"/srv/{OLD}"
    lab.exec(MASTER, ["mkdir", "-p", folder, "/etc/salt/master.d"], check=True)
    lab.exec(MASTER, ["tar", "x", "-C", folder], stdin=releases.archive(OLD).decode(), check=True)
    synced(lab, folder)
    restart_minions(lab)
    with brought(lab):
        lab.salt("pve*", "state.apply", "corosync.metrics", check=True, timeout=300)
        yield lab, folder
        synced(lab, SOURCE)
        restart_minions(lab)
    lab.exec(MASTER, ["rm", ROOTS])
    restart_master(lab)


def restart_minions(lab):
    for node in lab.nodes:
        lab.exec(node, ["systemctl", "restart", "salt-minion"], check=True)
    lab.wait_minions()


def synced(lab, folder):
    """Bring the code in a folder to master and nodes; return ``{node: [(seconds, what it said)]}``."""
    lab.write(MASTER, ROOTS, json.dumps({"file_roots": {"base": ["/srv/salt", f"{folder}/states"]}}))
    restart_master(lab)
    lab.salt_run("fileserver.clear_file_list_cache", check=True)  # as docs/install.md says
    said, begun = {node: [] for node in lab.nodes}, time.monotonic()
    with ThreadPoolExecutor() as pool:
        syncs = [
            pool.submit(lab.salt, "pve*", "saltutil.sync_all", timeout=300, check=True),
            pool.submit(lab.salt_run, "saltutil.sync_all", check=True),
        ]
        over = False
        while not over:
            over = all(sync.done() for sync in syncs)
            for node, text in asked(lab).items():
                if [text] != [last for _at, last in said[node][-1:]]:
                    said[node].append((round(time.monotonic() - begun), text))
    print(folder, json.dumps(said, indent=1))
    return said


def asked(lab):
    """Return what each node answers now: "quorate", or why it does not."""
    words = ["--out=json", "--static", "-L", ",".join(lab.nodes), "corosync.facts"]
    answers = json.loads(lab.salt(*words).stdout or "{}")
    said = {}
    for node, answer in answers.items():
        quorum = answer.get("quorum") if isinstance(answer, dict) else None
        said[node] = "quorate" if quorum and quorum["quorate"] else str(answer).strip().splitlines()[-1]
    return said


@pytest.mark.nightly
def test_up_the_way_back_and_up_again(earlier):
    lab, old = earlier
    synced(lab, SOURCE)
    assert set(asked(lab).values()) == {"quorate"}, "no minion was restarted"
    synced(lab, old)
    restart_minions(lab)  # as docs/install.md says
    assert set(asked(lab).values()) == {"quorate"}
    synced(lab, SOURCE)
    forgotten(lab)
    lab.cut("vrack")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover")
