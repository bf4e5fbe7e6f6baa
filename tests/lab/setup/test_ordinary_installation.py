"""From the first command to a reboot, on a cluster as people have it.

Three nodes with FQDN minion ids, four networks, Proxmox's firewall on, and the project as a package.
"""

import contextlib
import json
import shlex
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import package, shell
from lab.cluster import MASTER, Lab, wait_for
from lab.network import VRACK, address
from lab.patience import patient
from tests.lab.support.firewall import turn_firewall_on, wait_for_firewall
from tests.lab.support.highstates import all_unmet, changes, highstate
from tests.lab.support.phases import flat, heal, members, run

pytestmark = [pytest.mark.nightly, pytest.mark.main_release, pytest.mark.timeout(1800)]

CLUSTER_FW = "/etc/pve/firewall/cluster.fw"
#: prints the fingerprint on port 8006 of each address at which SSH answers too.
VISIT = """
import contextlib, hashlib, json, socket, ssl, sys
seen = dict.fromkeys(sys.argv[1:])
for address in seen:
    with contextlib.suppress(OSError), socket.create_connection((address, 22), 5):
        pem = ssl.get_server_certificate((address, 8006), timeout=10)
        seen[address] = hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest()
print(json.dumps(seen))
"""


@pytest.fixture(scope="module")
def site(lab_prefix, tmp_path_factory):
    wheel = package.build_wheel(tmp_path_factory.mktemp("wheel"))
    with Lab(f"{lab_prefix}-ordinary", nodes=3, networks=4, wheel=wheel) as lab:
        yield lab


def visit(lab):
    """Return ``{node: fingerprint}`` as a workstation on the vRack sees it; None where it is locked out."""
    addresses = {node: address(node, VRACK) for node in lab.nodes}
    command = [*lab.network.add_workstation(), sys.executable, "-c", VISIT, *addresses.values()]
    seen = json.loads(shell.run(command, timeout=60).stdout)
    return {node: seen[where] for node, where in addresses.items()}


@contextlib.contextmanager
def constant_access(lab):
    """Insist that the workstation reaches every node throughout the block."""
    visits = []
    is_over = False

    def keep_visiting():
        end = time.monotonic() + 900
        while not is_over and time.monotonic() < end:
            visits.append(visit(lab))
            time.sleep(1)

    with ThreadPoolExecutor(1) as pool:
        visitor = pool.submit(keep_visiting)
        try:
            yield
        finally:
            is_over = True
    visitor.result()
    assert visits and [seen for seen in visits if not all(seen.values())] == []


def type_command(lab, line):
    """Type a command on the master, insist that it succeeds, and return its screen."""
    done = lab.exec(MASTER, shlex.split(line), timeout=600)
    print(f"master# {line}", done.stderr, done.stdout, sep="\n")
    assert done.returncode == 0
    return flat(done.stdout)


def adopt(lab):
    """Follow docs/install.md on a cluster whose firewall has been on for long."""
    lab.write("pve1", "/etc/hosts", lab.read("pve1", "/etc/hosts") + "2001:db8::2 pve1.lab.internal pve1\n")
    turn_firewall_on(lab)
    lab.exec(MASTER, ["mkdir", "-p", "/srv/pillar"], check=True)
    pillar = lab.salt_run("corosync.pillar", "pve*", check=True).stdout
    print(pillar)
    lab.write(MASTER, "/srv/pillar/corosync.sls", pillar)
    lab.write(MASTER, "/srv/pillar/top.sls", "base: {'pve*': [corosync]}\n")
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    assert all_unmet(highstate(lab, "pve*", "corosync.firewall")) == {}
    lab.exec("pve1", ["pvesr", "run", "--id", "100-0"], check=True)
    assert "healthy" in type_command(lab, "salt-run corosync.status")


def read_files(lab):
    """Return cluster.fw and each node's /etc/hosts, without the other nodes: a run adds those for good."""
    texts = [lab.read("pve1", CLUSTER_FW)]
    for node in lab.nodes:
        lines = lab.read(node, "/etc/hosts").splitlines()
        texts += [line for line in lines if node in line or "pve" not in line]
    return texts


def test_failover_failback_and_reboot_keep_access_and_fingerprints(site):
    adopt(site)
    fingerprints = visit(site)
    files = read_files(site)
    names = members(site, "pve1")
    assert all(fingerprints.values())

    site.stop_switch(VRACK)
    wait_for(lambda: not any(map(site.quorate, site.nodes)), 60, what="the nodes to lose quorum")
    command = run(site, "corosync.status")[1]["verdict"]["command"]
    assert "10.66.0.0/24" in type_command(site, f"{command} test=True")
    type_command(site, command)
    assert set(members(site, "pve1").values()).isdisjoint(names.values())

    heal(site)
    with constant_access(site):
        assert visit(site) == fingerprints
        assert [changes(rows) for rows in highstate(site).values()] == [{}, {}, {}]
        assert "10.66.0.0/24" in type_command(site, "salt-run corosync.failback test=True")
        type_command(site, "salt-run corosync.failback")
        wait_for_firewall(site)
    assert (visit(site), read_files(site), members(site, "pve1")) == (fingerprints, files, names)

    begun = time.monotonic()
    type_command(site, "salt-run corosync.reboot pve3")
    wait_for_firewall(site)
    assert site.call("-t", f"{patient(10):.0f}", "pve3", "test.ping") == {"pve3": True}
    assert time.monotonic() - begun < 280, "TCP keepalive would reconnect a deaf minion after 300 s"
    assert visit(site) == fingerprints


@pytest.mark.weekly
def test_a_renewed_certificate_is_served_at_once(site):
    before = visit(site)["pve1"]
    renewed = site.call("-t", "100", "pve1", "pve_certs.update", "force=True", check=True)["pve1"]
    assert before != visit(site)["pve1"] == renewed["after"].replace(":", "").lower()
    site.exec("pve1", ["pvecm", "updatecerts", "--force"], check=True)
    assert site.call("pve1", "pve_certs.facts")["pve1"]["not_served"]
    rows = highstate(site, "pve1", "corosync.names")["pve1"]
    assert changes(rows) and not site.call("pve1", "pve_certs.facts")["pve1"]["not_served"]


@pytest.mark.weekly
def test_a_minion_that_connects_before_the_rules_needs_the_rule_for_its_master(site):
    """The fault that the state prevents, so the stand-in is no kinder than the real firewall."""
    site.write("pve1", CLUSTER_FW, "[OPTIONS]\nenable: 1\n")
    site.exec("pve1", ["rm", "-f", "/etc/pve/nodes/pve3/host.fw"], check=True)
    site.crash("pve3")
    site.boot("pve3")
    wait_for_firewall(site)
    assert site.call("-t", "5", "pve3", "test.ping").get("pve3") is not True
