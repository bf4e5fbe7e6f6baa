"""Mail to root on real daemons."""

import time

import pytest
from pve_corosync.messages import format_message
from pve_corosync.node import mail, watch_timer

from lab.cluster import wait_for
from lab.seed import MASTER
from tests.lab.support.links import DEGRADED
from tests.lab.support.mailbox import MAILBOX, install_sendmail, read_mails
from tests.lab.support.phases import run
from tests.lab.support.watching import KEPT, acted, await_first_check, brought, forgotten, in_force, watch

pytestmark = [pytest.mark.waits, pytest.mark.nightly]

SERVICE = watch_timer.TIMER.replace(".timer", ".service")
#: the timer fires so often in these tests.
TICK_S = 4


@pytest.fixture(scope="module")
def with_watch(booted_lab):
    with brought(booted_lab) as lab:
        yield lab
    for node in lab.nodes:
        assert lab.exec(node, ["systemctl", "cat", watch_timer.TIMER]).returncode, "it goes with the watch"


@pytest.fixture
def watched(with_watch, lab):
    """A watch that has checked its cluster, whose nodes have a mail server."""
    forgotten(lab, home="ask")
    # a reset deletes the timer's program
    lab.salt("-L", ",".join(lab.nodes), "corosync.set_watch_timer", "True", check=True)
    install_sendmail(lab)
    await_first_check(lab)
    yield lab
    for node in lab.nodes:
        lab.exec(node, ["rm", "-rf", mail.SENDMAIL, MAILBOX, *list_drop_in_folders()], check=True)
        lab.exec(node, ["systemctl", "daemon-reload"], check=True)
        lab.exec(node, ["systemctl", "start", "salt-minion"], check=True)
    lab.exec(MASTER, ["systemctl", "start", "salt-master"], check=True)
    lab.wait_minions()


def list_drop_in_folders():
    return [f"/run/systemd/system/{unit}.d" for unit in (watch_timer.TIMER, SERVICE)]


def set_limit(lab, seconds):
    texts = [
        f"[Timer]\nOnCalendar=*:*:0/{TICK_S}\nAccuracySec=100ms\n",
        f"[Service]\nEnvironment=LIMIT_S={seconds}\n",
    ]
    for node in lab.nodes:
        for folder, text in zip(list_drop_in_folders(), texts):
            lab.exec(node, ["mkdir", "-p", folder], check=True)
            lab.write(node, f"{folder}/lab.conf", text)
        lab.exec(node, ["systemctl", "daemon-reload"], check=True)


def await_mails(lab, count):
    """Return the subjects once there are so many mails, and any further one has had its time."""
    wait_for(lambda: len(read_mails(lab)) >= count, 150, every=1, what=f"mail number {count}")
    time.sleep(3 * TICK_S)
    mails = read_mails(lab)
    print(mails[-1])
    return [message["Subject"] for message in mails]


def test_the_alarm_outlives_the_synced_code(watched):
    lab = watched
    service = lab.exec("pve1", ["cat", watch_timer.SERVICE_FILE], check=True).stdout
    package = service.split('"')[-2]
    assert package.endswith("/extmods/utils/pve_corosync")

    def run_on_nodes(*words):
        return [lab.exec(node, [*words]).returncode for node in lab.nodes]

    run_on_nodes("systemctl", "stop", "salt-minion")
    assert not any(run_on_nodes("mv", package, f"{package}.saved"))
    try:
        set_limit(lab, 10)
        assert len(await_mails(lab, 1)) == 1
        assert watch_timer.TIMER in read_mails(lab)[0].get_content()
        assert not any(run_on_nodes("systemctl", "is-active", watch_timer.TIMER))
    finally:
        run_on_nodes("mv", f"{package}.saved", package)


def test_a_stopped_master_sends_one_mail_and_its_return_one_more(watched):
    lab = watched
    cluster = run(lab, "corosync.status")[1]["cluster"]
    alarm, all_clear = (format_message(f"mail/{key}", cluster=cluster) for key in ("unchecked", "checked"))
    lab.exec(MASTER, ["systemctl", "stop", "salt-master"], check=True)
    for node in lab.nodes:
        lab.exec(node, ["systemctl", "stop", "salt-minion"], check=True)
    set_limit(lab, 20)
    assert await_mails(lab, 1) == [alarm]

    set_limit(lab, watch_timer.LIMIT_S)  # or the hourly checks would raise the next alarm
    end_the_hour = f"""sed -i 's/"due": [0-9.]*/"due": 0/' {KEPT}/watch/*.json"""  # as after three real ones
    lab.exec(MASTER, ["sh", "-c", end_the_hour], check=True)
    lab.exec(MASTER, ["systemctl", "start", "salt-master"], check=True)
    for node in lab.nodes:
        lab.exec(node, ["systemctl", "start", "salt-minion"], check=True)
    assert await_mails(lab, 2) == [alarm, all_clear]


def test_a_failover_by_the_watch_sends_exactly_one_mail(watched):
    lab = watched
    lab.cut("vrack")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover", "go-on")
    await_mails(lab, 1)
    run(lab, "corosync.watch_look")
    (message,) = read_mails(lab)
    assert format_message("mail-subject/failover", target="public", time="") in message["Subject"]
    assert format_message("mail-subject/down", networks=["vrack"]) in message["Subject"]
    assert message.get_content().startswith(format_message("mail-move/failover", layout="degraded"))
    assert run(lab, "corosync.status")[1]["verdict"]["text"] in " ".join(message.get_content().split())
    assert "pvenode cert info" not in message.get_content(), "the nodes keep their certificates"


def test_an_outage_that_the_watch_cannot_end_sends_a_mail_within_five_minutes(watched):
    lab = watched
    forgotten(lab, home="ask", boot_grace=0)
    lab.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
    (message,) = wait_for(lambda: read_mails(lab), 300, every=5, what="the mail")
    print(message)
    status = run(lab, "corosync.status")[1]
    assert format_message("quorum/none") in message["Subject"]
    assert status["verdict"]["command"] in message.get_content()
    assert status["watch"]["state"] == watch(lab)["state"] == "blocked"
