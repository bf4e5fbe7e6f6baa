"""One node with the real ifupdown2, in namespaces of its own: ``_ifupdown2_node.py PACKAGE SCRATCH <CASE``.

The node boots with one set of files and gets another one. The product predicts the fate of its addresses,
and the node boots again. Both are printed as JSON.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "_utils"))

from pve_corosync.node import boot_network

CARDS = {"eno1": "02:00:00:00:00:01", "eno2": "02:00:00:00:00:02", "eno3": "02:00:00:00:00:03"}
NETWORK = Path("/etc/network")


def run(*argv, check=True):
    return subprocess.run(argv, check=check, capture_output=True, text=True, timeout=90, cwd="/").stdout


def isolate(package, scratch):
    """Hide everything of the machine that ifupdown2 writes to."""
    for kind in ("net", "mnt"):
        if os.readlink(f"/proc/self/ns/{kind}") == os.readlink(f"/proc/{os.getppid()}/ns/{kind}"):
            sys.exit(f"this needs a {kind} namespace of its own")
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "tmpfs", "none", scratch)
    for folder in ("/etc", "/usr"):
        upper, work = Path(f"{scratch}{folder}/upper"), Path(f"{scratch}{folder}/work")
        upper.mkdir(parents=True)
        work.mkdir()
        options = f"lowerdir={folder},upperdir={upper},workdir={work}"
        run("mount", "-t", "overlay", "none", "-o", options, folder)
    for folder in ("/run", "/var/tmp"):
        run("mount", "-t", "tmpfs", "none", folder)
    run("mount", "-t", "sysfs", "none", "/sys")
    for folder in (NETWORK, "/etc/systemd/network", "/usr/local/lib/systemd/network", "/usr/share/ifupdown2"):
        shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(f"{package}/usr/share/ifupdown2", "/usr/share/ifupdown2", symlinks=True)
    shutil.copytree(f"{package}/etc/network", NETWORK)
    Path("/usr/share/ifupdown2/__main__.py").chmod(0o755)  # the unpacked file is not executable
    for name in ("ifup", "ifdown", "ifquery"):
        Path("/usr/sbin", name).unlink(missing_ok=True)
        Path("/usr/sbin", name).symlink_to("/usr/share/ifupdown2/ifupdown2")


def write(files):
    for name, text in files.items():
        path = NETWORK / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


def boot(cards, service):
    """Begin with nothing but the cards, and do what pvenetcommit.service and networking.service do."""
    for row in json.loads(run("ip", "-j", "link")):
        run("ip", "link", "delete", row["ifname"], check=False)
    run("ip", "address", "flush", "lo")
    shutil.rmtree("/run/network", ignore_errors=True)
    for number, (name, mac) in enumerate(cards.items()):
        run("ip", "link", "add", name, "address", mac, "type", "veth", "peer", "name", f"wire{number}")
        run("ip", "link", "set", f"wire{number}", "up")
    if (NETWORK / "interfaces.new").exists():
        (NETWORK / "interfaces.new").replace(NETWORK / "interfaces")
    run("bash", "/usr/share/ifupdown2/sbin/start-networking", "start", check=False)
    if service:
        run("sh", "-c", service, check=False)


def list_usable(cards):
    """Return the addresses, with prefix, on lo and on interfaces that are up and end on a card that is up."""
    rows = [row for row in json.loads(run("ip", "-j", "address")) if "UP" in row["flags"]]
    wired = {"lo", *cards, *(row.get("master") for row in rows if row["ifname"] in cards)}
    entries = [entry for row in rows if row["ifname"] in wired for entry in row["addr_info"]]
    return [f"{entry['local']}/{entry['prefixlen']}" for entry in entries if entry["scope"] == "global"]


def main(package, scratch):
    case = json.load(sys.stdin)
    isolate(package, scratch)
    write(case["before"])
    boot(CARDS, case["service"])
    before = list_usable(CARDS)
    write(case["after"])
    report = boot_network.report_addresses(run("ip", "-d", "-j", "address"), may_query=True, timeout=60)
    cards = {case["renamed"].get(name, name): mac for name, mac in CARDS.items()}
    boot(cards, "")
    alone = list_usable(cards)
    run("sh", "-c", case["service"], check=False)
    print(json.dumps({"before": before, "report": report, "alone": alone, "after": list_usable(cards)}))


if __name__ == "__main__":
    main(*sys.argv[1:])
