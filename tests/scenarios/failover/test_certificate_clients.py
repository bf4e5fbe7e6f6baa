"""Programs outside the cluster keep accepting its nodes through installation, failover and failback."""

import functools

import pytest

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.real_certificates import ROOT_CA, Authority, Certificates
from tests.support.simulator.timeline import Timeline

pytestmark = pytest.mark.slow


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"], 2) as site:
        yield site


@pytest.fixture
def issue(site, monkeypatch, tmp_path):
    return functools.partial(Certificates, site.world, monkeypatch, tmp_path)


def highstate(site):
    for node in site.nodes:
        results = site.world.highstate(node)
        assert all(row["result"] and not row.get("warnings") for row in results.values()), results


def let_the_watch_fail_over(site):
    """Cut the private network, repair it after the failover, and return the text of root's mails."""
    site.pillar["watch"] = {"failover": "auto"}
    line = Timeline(site.world)
    line.watch(1)
    line.cut_network("private")
    line.watch(200)
    assert (
        site.traffic()["names"] == "public" and site.type("salt-run corosync.verify degraded")["retcode"] == 0
    )
    line.bring_up("private")
    site.backend.sleep(3600)
    (mail,) = [message.get_content() for _node, message in site.backend.mails]
    return mail


def fail_back(site, way="master"):
    if way == "highstate":
        site.pillar["failback"] = "auto"
        highstate(site)  # it first waits until the network has been stable
        site.backend.sleep(700)
        highstate(site)
    elif way == "console":
        assert site.type("salt-call --local corosync.failback", "pve1")["retcode"] == 0
    else:
        assert site.type("salt-run corosync.failback")["retcode"] == 0
    assert site.traffic()["names"] == "private"


@pytest.mark.parametrize("way", ["master", "console", "highstate"])
def test_a_manager_that_pins_each_node_connects_throughout(site, issue, way):
    certificates = issue()
    pins = certificates.pin()
    mail = let_the_watch_fail_over(site)
    assert certificates.pin() == pins and "pvenode cert info" not in mail
    fail_back(site, way)
    assert certificates.pin() == pins and not certificates.renewals


@pytest.mark.parametrize("protect", [False, True])
def test_the_installation_keeps_certificates_that_are_older_than_the_private_network(site, issue, protect):
    site.adopt(protect)
    certificates = issue("public")
    pins = certificates.pin()
    highstate(site)
    assert certificates.pin() == pins
    assert certificates.is_accepted(lambda node: site.sim.address("public", node))
    assert site.status()["verdict"]["kind"] == "healthy"
    assert site.type("salt-run corosync.verify")["retcode"] == 0


def test_a_public_certificate_whose_issuer_has_replaced_the_root_ca_stays(site, issue):
    certificates = issue()
    public = Authority("A Public Authority")
    certificates.put(ROOT_CA, public.pem)
    for node, key in certificates.keys.items():
        certificates.install(node, "pve-ssl", public.issue(key, f"{node}.shop.example"))
    highstate(site)
    let_the_watch_fail_over(site)
    fail_back(site)
    assert certificates.is_accepted("{}.shop.example".format, public) and not certificates.renewals


@pytest.mark.parametrize("setting", ["keep", "renew"])
def test_only_a_client_that_verifies_the_new_address_needs_a_renewal(site, issue, setting):
    def get_published(node):
        return site.sim.daemons[node].published

    site.pillar["certificates"] = setting
    certificates = issue()
    let_the_watch_fail_over(site)
    assert certificates.is_accepted(str), "by name"
    assert certificates.is_accepted(get_published) == (setting == "renew")
    fail_back(site)
    assert certificates.is_accepted(str) and certificates.is_accepted(get_published)


@pytest.mark.parametrize("way", ["master", "console", "highstate"])
def test_a_certificate_that_was_put_aside_returns_once_and_for_good(site, issue, way):
    """Up to 0.16.0, a failover renewed by default, so an upgrade may come between it and its failback."""
    site.pillar["certificates"] = "renew"
    certificates = issue()
    pins = certificates.pin()
    assert "pvenode cert info" in let_the_watch_fail_over(site)
    del site.pillar["certificates"]
    during = certificates.pin()
    highstate(site)
    assert certificates.pin() == during != pins
    fail_back(site, way)
    assert certificates.pin() == pins

    site.pillar["failback"] = "ask"
    assert site.type("salt-run corosync.failover")["retcode"] == 0
    assert certificates.pin() == pins, "the certificate of the first failover is among the backups"
    site.pillar["layout"] = "degraded"
    highstate(site)
    assert certificates.pin() == pins and certificates.renewals == site.nodes


def test_a_failover_does_not_undo_a_renewal_for_the_private_network(site, issue):
    certificates = issue("public")
    assert site.type("salt-run corosync.update_certs renew=True")["retcode"] == 0
    assert certificates.is_accepted(lambda node: site.sim.address("private", node))
    pins = certificates.pin()
    let_the_watch_fail_over(site)
    highstate(site)
    assert certificates.pin() == pins


def test_no_mail_asks_for_the_fingerprint_behind_the_owners_certificate(site, issue):
    site.pillar["certificates"] = "renew"
    certificates = issue()
    public = Authority("A Public Authority")
    for node, key in certificates.keys.items():
        certificates.install(node, "pveproxy-ssl", public.issue(key, f"{node}.shop.example"))
    pins = certificates.pin()
    assert "pvenode cert info" not in let_the_watch_fail_over(site)
    assert certificates.renewals == site.nodes and certificates.pin() == pins
