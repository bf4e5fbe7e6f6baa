"""What real daemons do when a reload takes the fast ping from a link that is up."""

import re
import time

import pytest

from tests.contract.contract_nodes import wait_for

pytestmark = pytest.mark.nightly

#: one for each of the five ticks between two updates of knet's timeouts.
LINKS = range(1, 6)
#: seconds in which knet brings the timeout of a new link down from ten times the configured one.
BACKOFF_S = 11


def build_conf(cluster, version, fast_links, timeout):
    """Return a file with the default token timeout, and further links on the vRack."""
    text = cluster.conf(version).replace("  token: 1000\n", "")
    for link in LINKS:
        timers = f"    knet_ping_interval: 200\n    knet_ping_timeout: {timeout}\n" * (link in fast_links)
        text = re.sub(r"    ring0_addr: (\S+)\n", rf"\g<0>    ring{link}_addr: \1\n", text)
        block = f"  interface {{\n    linknumber: {link}\n{timers}  }}\n"
        text = text.replace("  ip_version", f"{block}  ip_version")
    return text


def write_conf(cluster, *args):
    for node in cluster.nodes:
        node.write("/etc/corosync/corosync.conf", build_conf(cluster, *args))


@pytest.mark.parametrize(("timeout", "goes_down"), [(400, True), (1500, False)])
def test_a_link_goes_down_if_its_new_interval_exceeds_its_old_timeout(fresh, timeout, goes_down):
    """The default interval is 750 ms. knet takes it at once, and the new timeout up to a second later."""
    first = fresh.nodes[0]
    write_conf(fresh, 1, LINKS, timeout)
    for node in fresh.nodes:
        node.start_corosync()
    wait_for(lambda: first.ok("corosync-cfgtool", "-s").count(":\tconnected") == 6, "all links are up")
    time.sleep(BACKOFF_S)
    before = [len(node.log("corosync")) for node in fresh.nodes]
    for link in LINKS:
        write_conf(fresh, 1 + link, range(link + 1, LINKS.stop), timeout)
        time.sleep(1 + (link / len(LINKS) - time.monotonic()) % 1)  # another fifth of the second each time
        first.ok("corosync-cfgtool", "-R")
    time.sleep(2)
    logs = "".join(node.log("corosync")[start:] for node, start in zip(fresh.nodes, before))
    assert logs.count("Config reload requested") == len(LINKS) * len(fresh.nodes)
    assert bool(re.findall(r"link: \d is down", logs)) == goes_down, logs
