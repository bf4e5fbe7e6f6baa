"""An upgrade of real nodes whose watch is on, the way back, and up again."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.package import copy_as_served
from lab.patience import SYNC_S, patient
from lab.seed import MASTER, SOURCE
from tests.compat import releases
from tests.lab.support.installed import upload
from tests.lab.support.links import DEGRADED, NOMINAL, addresses
from tests.lab.support.phases import PUBLIC, VRACK, failing, heal, members, run, starts
from tests.lab.support.watching import (
    acted,
    brought,
    forgotten,
    in_force,
    policy,
    restart_master,
    runs,
    said,
    watch,
)

pytestmark = [pytest.mark.nightly, pytest.mark.weekly]

ROOTS = "/etc/salt/master.d/roots.conf"


@pytest.fixture
def earlier(booted_lab, request):
    """A cluster that an earlier release watches, with metrics; its minions have never had another one."""
    lab, folder = booted_lab, f"/srv/{request.param}"
    lab.exec(MASTER, ["mkdir", "-p", folder, "/etc/salt/master.d"], check=True)
    lab.exec(MASTER, ["tar", "x", "-C", folder], stdin=releases.archive(request.param).decode(), check=True)
    synced(lab, folder)
    restart_minions(lab)
    with brought(lab):
        lab.salt("pve*", "state.apply", "corosync.metrics", check=True, timeout=300)
        yield lab, folder
        synced(lab, SOURCE)
        restart_minions(lab)
    lab.exec(MASTER, ["rm", "-r", ROOTS, folder])
    restart_master(lab)


@pytest.fixture
def packed(booted_lab, tmp_path):
    """A folder of the master with today's code as setup serves it."""
    copy_as_served(tmp_path)
    upload(booted_lab, tmp_path)
    booted_lab.exec(MASTER, ["mv", "/root/source", "/srv/packed"], check=True)
    yield "/srv/packed"
    booted_lab.exec(MASTER, ["rm", "-r", "/srv/packed"])


def restart_minions(lab):
    for node in lab.nodes:
        lab.exec(node, ["systemctl", "restart", "salt-minion"], check=True)
    lab.wait_minions()


def synced(lab, folder):
    """Serve the code in a folder, and bring it to master and nodes."""
    lab.write(MASTER, ROOTS, json.dumps({"file_roots": {"base": ["/srv/salt", f"{folder}/states"]}}))
    restart_master(lab)
    sync(lab)


def pull(lab, folder, source):
    """Put today's code in place of the release in a folder, as `git pull` does."""
    names = ["states", *(f"_{kind}" for kind in releases.KINDS)]
    lab.exec(MASTER, ["rm", "-r", *(f"{folder}/{name}" for name in names)], check=True)
    names.append("_grains")
    lab.exec(MASTER, ["cp", "-dr", *(f"{source}/{name}" for name in names), folder], check=True)


def sync(lab):
    """Bring the code that the master serves to itself and the nodes; print what they answer meanwhile."""
    lab.salt_run("fileserver.clear_file_list_cache", check=True)  # as docs/upgrade.md says
    answers, begun = {node: [] for node in lab.nodes}, time.monotonic()
    wait = f"--timeout={patient(SYNC_S):.0f}"  # or Salt returns while a slow minion still syncs
    with ThreadPoolExecutor() as pool:
        syncs = [
            pool.submit(lab.salt, wait, "pve*", "saltutil.sync_all", timeout=300, check=True),
            pool.submit(lab.salt_run, "saltutil.sync_all", check=True),
        ]
        over = False
        while not over:
            over = all(job.done() for job in syncs)
            for node, text in asked(lab).items():
                if [text] != [last for _at, last in answers[node][-1:]]:
                    answers[node].append((round(time.monotonic() - begun), text))
    print(json.dumps(answers, indent=1))
    for job in syncs:
        job.result()


def asked(lab):
    """Return what each node answers now: "quorate", or why it does not."""
    answers = lab.call("-L", ",".join(lab.nodes), "corosync.facts")
    states = {}
    for node, answer in answers.items():
        quorum = answer.get("quorum") if isinstance(answer, dict) else None
        states[node] = "quorate" if quorum and quorum["quorate"] else str(answer).strip().splitlines()[-1]
    return states


@pytest.mark.parametrize("earlier", [releases.PREVIOUS], indirect=True)
def test_upgrade_downgrade_and_upgrade_again(packed, earlier):
    lab, old = earlier
    synced(lab, SOURCE)
    assert set(asked(lab).values()) == {"quorate"}, "no minion was restarted"
    synced(lab, old)
    assert set(asked(lab).values()) == {"quorate"}
    synced(lab, packed)
    forgotten(lab)
    lab.cut("vrack")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover")


def code_digest(lab):
    """Return the digest of the code that pve1 runs."""
    return lab.call("pve1", "corosync.facts", check=True)["pve1"]["code"]


def daemons(lab):
    """Return when Salt's daemons and Corosync were started."""
    ask = ["systemctl", "show", "-p", "ActiveEnterTimestampMonotonic", "salt-master"]
    return starts(lab, "salt-minion", "corosync") | {MASTER: lab.exec(MASTER, ask, check=True).stdout}


@pytest.mark.parametrize(
    ("earlier", "form"),
    [(releases.PREVIOUS, "checkout"), *((release, "packed") for release in releases.IN_MEMORY)],
    indirect=["earlier"],
)
def test_an_upgrade_in_an_outage_needs_no_restart_and_the_failback_follows(packed, earlier, form):
    lab, checkout = earlier
    forgotten(lab)
    policy(lab, home="ask")
    lab.cut("vrack")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover", "go-on")  # the earlier release may need a second try
    started, failovers = daemons(lab), [row["jid"] for row in runs(lab, "degraded")]
    old_code = code_digest(lab)

    pull(lab, checkout, packed if form == "packed" else SOURCE)
    sync(lab)
    assert code_digest(lab) != old_code
    assert set(asked(lab).values()) == {"quorate"}
    assert watch(lab)["failovers"] == 1, "the watch knows what the earlier release did"
    assert [row["jid"] for row in runs(lab, "degraded")] == failovers

    heal(lab)
    assert said(lab, "watch-home-ready")["remedy"] == "salt-run corosync.failback"
    assert addresses(lab) == DEGRADED and members(lab, "pve1") == PUBLIC
    code, report = run(lab, "corosync.failback")
    assert code == 0 and report["checklist"] and not failing(report), report
    assert addresses(lab) == NOMINAL and members(lab, "pve1") == VRACK
    said(lab, "watch-healthy")
    assert daemons(lab) == started


@pytest.mark.parametrize("earlier", [releases.PREVIOUS], indirect=True)
def test_a_node_that_has_missed_the_upgrade_returns_as_the_network_fails(packed, earlier):
    """The watch completes the failover, and nobody types a sync."""
    lab, checkout = earlier
    forgotten(lab, home="ask", boot_grace=0)
    old_code = code_digest(lab)
    lab.crash("pve2")
    pull(lab, checkout, packed)
    lab.salt_run("fileserver.clear_file_list_cache", check=True)
    lab.salt_run("saltutil.sync_all", check=True)
    lab.salt(f"--timeout={patient(SYNC_S):.0f}", "pve1", "saltutil.sync_all", timeout=300, check=True)
    new_code = code_digest(lab)
    assert new_code != old_code

    lab.cut("vrack")
    lab.boot("pve2")
    started = starts(lab, "salt-minion", "pve-cluster")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover", "go-on")
    assert members(lab, "pve1") == members(lab, "pve2") == PUBLIC
    assert lab.call("pve2", "corosync.facts", check=True)["pve2"]["code"] == new_code

    heal(lab)
    said(lab, "watch-home-ready")
    code, report = run(lab, "corosync.failback")
    assert code == 0 and not failing(report), report
    assert addresses(lab) == NOMINAL and members(lab, "pve1") == members(lab, "pve2") == VRACK
    assert starts(lab, "salt-minion", "pve-cluster") == started
