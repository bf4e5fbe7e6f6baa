"""The guide's outage after ``protect=True``: status, ``corosync.watch`` and the mails say the same."""

import pytest
import yaml

from lab.cluster import MASTER, wait_for
from tests.lab.support import installed
from tests.lab.support.mailbox import install_sendmail, read_mails
from tests.lab.support.phases import heal, run
from tests.lab.support.watching import acted, await_first_check, said, watch

pytestmark = [pytest.mark.timeout(3000), pytest.mark.waits, pytest.mark.nightly]

#: the lab has just booted, and the hold must outlast three commands.
POLICY = {"boot_grace": 0, "primary_hold": 60, "healthy_for": 20}


def read_verdict(lab):
    """Return the verdict of status, and insist that both commands call the watch armed."""
    print("master# salt-run corosync.status", lab.salt_run("corosync.status").stdout, sep="\n")
    status = run(lab, "corosync.status")[1]
    assert status["watch"]["state"] == watch(lab)["state"] == "armed"
    return status["verdict"]


def await_mail(lab, number):
    """Return a mail, and insist that it is the last, with the state and the command of status."""
    wait_for(lambda: len(read_mails(lab)) >= number, 180, every=2, what=f"mail number {number}")
    verdict = read_verdict(lab)
    (message,) = read_mails(lab)[number - 1 :]
    print(f"Subject: {message['Subject'].strip()}", message.get_content(), sep="\n\n")
    assert "vrack" in message["Subject"]
    assert verdict["text"].partition(" (")[0] in " ".join(message.get_content().split())  # without the uptime
    assert verdict["command"] == "salt-run corosync.failback" and verdict["command"] in message.get_content()
    return message


def test_the_watch_stays_armed_and_mails_its_failover_and_the_repair(boot):
    lab = boot("root")
    install_sendmail(lab)
    installed.type_pip(lab, installed.PIP)
    installed.protect(lab)
    pillar = yaml.safe_load(lab.read(MASTER, installed.PILLAR))
    pillar["corosync"]["watch"] |= POLICY
    lab.write(MASTER, installed.PILLAR, yaml.safe_dump(pillar, sort_keys=False))
    await_first_check(lab)

    lab.stop_switch("vrack")
    said(lab, "watch-second-look")
    assert "failover" in read_verdict(lab) and not read_mails(lab)

    acted(lab, "failover", "go-on")
    assert "pvenode cert info" not in await_mail(lab, 1).get_content(), "the nodes keep their certificates"

    heal(lab)
    await_mail(lab, 2)
