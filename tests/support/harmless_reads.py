"""The contract of our reads with a real Corosync, for the nodes of the contract tests and of the lab.

``run`` starts a command on a node whose daemon runs, and returns the finished process.
"""

from pve_corosync.cluster import facts
from pve_corosync.tools import corosync

CONF = "/etc/corosync/corosync.conf"
LISTING = dict(facts.COMMANDS)["cmap"].split()
#: Lists as corosync-cmapctl does, and has the daemon reload three times while it stands on each key.
SLOW_LISTING = """
import subprocess, sys
from ctypes import CDLL, byref, c_uint64, create_string_buffer
OK, NO_MORE = 1, 27
cmap, handle, place, key = CDLL("libcmap.so.4"), c_uint64(), c_uint64(), create_string_buffer(256)
assert cmap.cmap_initialize(byref(handle)) == OK
for prefix in sys.argv[1:]:
    assert cmap.cmap_iter_init(handle, prefix.encode(), byref(place)) == OK
    while (code := cmap.cmap_iter_next(handle, place, key, None, None)) == OK:
        print(key.value.decode())
        for _ in range(3):
            subprocess.run(["corosync-cfgtool", "-R"], capture_output=True, check=True, timeout=30)
    assert code == NO_MORE, (code, key.value)
    cmap.cmap_iter_finalize(handle, place)
"""


def check_listing_beside_reloads(run):
    reloaded = [prefix for prefix in LISTING[1:] if prefix.startswith(corosync.SECTIONS)]
    listing = run("/usr/bin/python3", "-c", SLOW_LISTING, *reloaded)
    assert listing.returncode == 0, listing.stdout + listing.stderr
    assert "nodelist.node.1.ring0_addr" in listing.stdout
    assert corosync.runtime(corosync.cmap(run(*LISTING).stdout))["nodeid"]


def check_refused_reload(run):
    """A reload that is refused after parsing has deleted secauth from cmap, which must not become a file."""

    def reload():
        run("corosync-cfgtool", "-R")
        return corosync.configuration(corosync.cmap(run(*LISTING).stdout))

    run("sed", "-i.good", "s/secauth: on/crypto_cipher: aes256/", CONF)  # a cipher needs a hash
    try:
        assert reload() is None
    finally:
        run("mv", f"{CONF}.good", CONF)
    assert "secauth: on" in reload()
