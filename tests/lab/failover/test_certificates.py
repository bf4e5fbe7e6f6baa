"""Three nodes renew their certificates at the same moment, with a pvecm that races as the real one does."""

import json

import pytest

from tests.support.repeats import repeat_weekly


@pytest.mark.nightly
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("rounds", repeat_weekly(10, 50))
def test_no_certificate_is_damaged_when_all_nodes_renew_at_once(booted_three, rounds):
    lab = booted_three
    lab.wait_minions()
    fingerprints = set()
    for number in range(rounds):
        said = lab.salt("--out=json", "--static", "-t", "100", "pve*", "pve_certs.update", "force=True")
        answers = json.loads(said.stdout)
        assert said.returncode == 0 and len(answers) == 3, (number, answers)
        fingerprints |= {answer["after"] for answer in answers.values()}
    assert len(fingerprints) == 3 * rounds
    paths = [f"/etc/pve/nodes/{node}/pve-ssl.pem" for node in lab.nodes]
    lab.exec("pve1", ["openssl", "verify", "-CAfile", "/etc/pve/pve-root-ca.pem", *paths], check=True)
