"""The story of lab/demo, with a look behind each of its screens; `pytest -s` shows it as it happens."""

import json
import re

import pytest

from lab.runbook import commands
from lab.story import Story
from tests.lab.support.firewall import list_open_nodes
from tests.lab.support.highstates import ring_id, stays
from tests.lab.support.links import DEGRADED, NOMINAL, addresses, healthy
from tests.lab.support.phases import (
    PUBLIC,
    VRACK,
    arm_ha,
    flat,
    ha_touched,
    logins,
    members,
    starts,
    watchdog_open,
)

PEM = "/etc/pve/local/pve-ssl.pem"


def world(lab):
    """Return what a second run must leave as it is: files, names, certificates, when services began."""
    paths = ["/etc/corosync/corosync.conf", "/etc/pve/corosync.conf", "/etc/hosts", PEM]
    return starts(lab), [lab.exec(node, ["sha256sum", *paths], check=True).stdout for node in lab.nodes]


def follows(lab, primary):
    """Insist that names and replication are on a network, {node: address}, and the certificates are kept."""
    assert members(lab, "pve1") == members(lab, "pve2") == primary
    for node in lab.nodes:
        words = ["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", PEM]
        said = lab.exec(node, words, check=True).stdout.splitlines()[-1]
        assert {node, VRACK[node]} <= {entry.strip().partition(":")[2] for entry in said.split(",")}
    assert logins(lab, "pve2")[-1] == primary["pve1"], "the peer's sshd saw from where replication came"


def adopted(lab):
    """Insist that the pillar that the tool prints of a living cluster leaves nothing to do."""
    made = lab.salt_run("corosync.pillar", check=True).stdout
    lab.exec("pve1", ["mkdir", "-p", "/srv/adopted"], check=True)
    lab.write("pve1", "/srv/adopted/top.sls", "base: {'*': [corosync]}\n")
    lab.write("pve1", "/srv/adopted/corosync.sls", made)
    words = ["salt-call", "--local", "--pillar-root=/srv/adopted", "--out=json", "corosync.plan"]
    report = json.loads(lab.exec("pve1", words).stdout)["local"]
    assert (report["steps"], report["retcode"]) == ([], 0), report
    assert [item for item in report["findings"] if item["severity"] != "info"] == []


@pytest.mark.core
def test_the_vrack_fails_and_the_cluster_fails_over_and_back(lab):
    story = Story(lab)
    print()
    story.opens()
    arm_ha(lab)
    untouched = ha_touched(lab)

    code, said = story.is_well()
    assert code == 0 and said.startswith("prod is healthy on nominal"), said
    adopted(lab)
    assert list_open_nodes(lab) == lab.nodes

    code, said = story.loses_the_vrack()
    assert code == 1 and said.startswith("prod has NO QUORUM"), said

    code, said = story.fails_over()
    assert code == 0 and "checks passed" in said, said
    assert re.search(r"\d+ s +QUORUM IS BACK", said), said
    report = re.split(r"(?m)^ *\d+ s  ", said)[0]  # without the progress, which grows on a slow machine
    assert len(report.rstrip().splitlines()) <= 19, said  # four are about the replication that HA holds
    healthy(lab)
    assert addresses(lab) == DEGRADED
    follows(lab, PUBLIC)
    assert list_open_nodes(lab) == []
    assert story.proves("degraded")[0] == 0

    before = world(lab)
    with story.act("Repeating the command changes nothing", 15):
        code, said = story.types(*commands("Quorum lost"))
    assert code == 0 and "nothing was changed" in flat(said), said
    with story.act("A failback is refused while the vRack is down", 10):
        code, said = story.types(commands("Network down with quorum")[0])
        assert code == 1 and said.startswith("prod failed over to public at"), said
        assert "only one link is left" in flat(said), said
        code, said = story.types(commands("Network down with quorum")[1])
    assert code == 1 and "goal-cannot-carry" in said and "1 DOWN" in said, said
    stays(lab, "degraded")
    assert world(lab) == before

    story.has_the_vrack_again()
    stays(lab, "degraded")
    assert addresses(lab) == DEGRADED
    rings = {ring_id(lab, node) for node in lab.nodes}
    code, said = story.fails_back()
    assert code == 0 and "checks passed" in said and "QUORUM" not in said, said
    assert {ring_id(lab, node) for node in lab.nodes} == rings
    healthy(lab)
    assert addresses(lab) == NOMINAL
    follows(lab, VRACK)

    before = world(lab)
    with story.act("Repeating the command changes nothing", 15):
        code, said = story.types(commands("Network down with quorum")[1])
    assert code == 0 and "nothing was changed" in flat(said), said
    assert world(lab) == before
    code, said = story.proves("nominal")
    assert code == 0 and "all 20 checks passed" in said, said
    assert ha_touched(lab) == untouched and watchdog_open(lab), "HA was armed all the time"
    story.summary()
