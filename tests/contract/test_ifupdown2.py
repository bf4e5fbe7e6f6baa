"""The predicted fate of a node's addresses agrees with what the real ifupdown2 does at the next boot.

Debian's package is unpacked, not installed: it would replace the machine's own network tools. The cards are
veths, and the files have bridges and VXLANs only, as not every kernel has bonds and VLANs.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from pve_corosync.tools import interfaces

from lab import seed
from lab.pve import STANDINS
from tests.contract._spaces import run

pytestmark = pytest.mark.nightly

PUBLIC, PRIVATE, MESH, SIX = "203.0.113.2", "10.9.0.2", "10.44.0.2", "2001:db8::2"
LO = "auto lo\niface lo inet loopback\n"
BRIDGE = (
    f"iface eno1 inet manual\nauto vmbr0\niface vmbr0 inet static\n address {PUBLIC}/27\n bridge-ports eno1\n"
)
CARD = f"auto eno2\niface eno2 inet static\n address {PRIVATE}/24\n"
FILE = LO + BRIDGE + CARD
SOURCE = "source /etc/network/interfaces.d/*\n"
NAT = f" post-up echo iptables -t nat -A POSTROUTING -o vmbr0 -j SNAT --to-source {PUBLIC}\n"
MOVED = FILE.replace(PUBLIC, "203.0.113.22")
WITH_SIX = FILE + f"iface eno2 inet6 static\n address {SIX}/64\n"
PIN = {"../systemd/network/50-pve-nic0.link": "[Match]\nMACAddress=02:00:00:00:00:01\n[Link]\nName=nic0\n"}


def case(after, lost=(), before=FILE, elsewhere=(), service="", renamed=None):
    """Return a case. A text stands for /etc/network/interfaces; ``service`` is another program's command."""
    before, after = ({"interfaces": one} if isinstance(one, str) else one for one in (before, after))
    node = {"before": before, "after": after, "service": service, "renamed": renamed or {}}
    return node, set(lost), set(elsewhere)


def edit(old, new, lost=()):
    assert old in FILE
    return case(FILE.replace(old, new), lost)


CASES = {
    "unchanged": case(FILE),
    "netmask": edit("/24", "\n netmask 255.255.255.0"),
    "no method": edit("eno2 inet static", "eno2"),
    "manual with an address": edit("eno2 inet static", "eno2 inet manual"),
    "underscores": edit("bridge-ports", "bridge_ports"),
    "continued line": edit("bridge-ports eno1", "bridge-ports \\\n  eno1"),
    "CRLF": edit("\n", "\r\n"),
    "comment in UTF-8": edit("auto eno2\n", "# Åland\nauto eno2\n"),
    "range": edit("auto eno2", "auto eno[2-3]"),
    "alias": edit("auto eno2\niface eno2 ", "auto eno2 eno2:1\niface eno2:1 "),
    "hotplug card": edit("auto eno2", "allow-hotplug eno2"),
    "only hotplug": case(CARD.replace("auto", "allow-hotplug"), before=CARD),
    "other card": edit("eno2", "eno3"),
    "ports by regex": edit("bridge-ports eno1", "bridge-ports regex (eno1)"),
    "port without a stanza": edit("iface eno1 inet manual\n", ""),
    "one of two ports is missing": edit("bridge-ports eno1", "bridge-ports eno1 eno7"),
    "starts below a VXLAN": edit("auto eno2\n", "auto vx1\niface vx1\n vxlan-id 7\n vxlan-physdev eno2\n"),
    "IPv6, spelled otherwise": case(WITH_SIX.replace(SIX, "2001:DB8:0::2"), before=WITH_SIX),
    "sourced folder": case({"interfaces": LO + CARD + SOURCE, "interfaces.d/public": BRIDGE}),
    "source elsewhere": case({"interfaces": LO + BRIDGE + "source /etc/vrack.cfg\n", "../vrack.cfg": CARD}),
    "harmless pending file": case({"interfaces.new": FILE + " mtu 1400\n"}),
    "pinned name": case({"interfaces.new": FILE.replace("eno1", "nic0")} | PIN, renamed={"eno1": "nic0"}),
    "FRR": case(FILE, elsewhere=[MESH], service=f"ip address add {MESH}/32 dev lo"),
    "service on a card": case(FILE, elsewhere=[MESH], service=f"ip address add {MESH}/24 dev eno2"),
    "card of another manager": case(
        FILE, elsewhere=[MESH], service=f"ip link set eno3 up; ip address add {MESH}/24 dev eno3"
    ),
    "empty": case("", [PUBLIC, PRIVATE]),
    "no autostart": edit("auto vmbr0\n", "", [PUBLIC]),
    "no autostart, NAT line": case(FILE.replace("auto vmbr0\n", "") + NAT, [PUBLIC]),
    "auto below its stanza": case(FILE.replace("auto eno2\n", "") + "auto eno2\n", [PRIVATE]),
    "hotplug bridge": edit("auto vmbr0", "allow-hotplug vmbr0", [PUBLIC]),
    "other address, NAT line": case(MOVED + NAT, [PUBLIC]),
    "other address, VXLAN": case(
        MOVED + f"auto vx1\niface vx1\n vxlan-id 7\n vxlan-local-tunnelip {PUBLIC}\n", [PUBLIC]
    ),
    "other address, inet6 auto": case(MOVED + "iface vmbr0 inet6 auto\n", [PUBLIC]),
    "pending address": case({"interfaces.new": MOVED}, [PUBLIC]),
    "pending only address": case({"interfaces.new": CARD.replace("0.2/", "0.52/")}, [PRIVATE], before=CARD),
    "misspelled key": edit(f"address {PRIVATE}", f"adress {PRIVATE}", [PRIVATE]),
    "address commented out": edit(f" address {PRIVATE}", f"# address {PRIVATE}", [PRIVATE]),
    "comment behind the address": edit("/24", "/24 # vRack", [PRIVATE]),
    "no prefix": edit("/24", "", [PRIVATE]),
    "impossible prefix": edit("/24", "/42", [PRIVATE]),
    "IPv6 removed": case(FILE, [SIX], before=WITH_SIX),
    "missing card": edit("eno2", "eno7", [PRIVATE]),
    "missing port": case({"interfaces.new": FILE.replace("eno1", "eno7")}, [PUBLIC]),
    "no port": edit("bridge-ports eno1", "bridge-ports none", [PUBLIC]),
    "no bridge-ports line": edit(" bridge-ports eno1\n", "", [PUBLIC]),
    "kept down": case(FILE + " link-down yes\n", [PRIVATE]),
    "port kept down": edit("eno1 inet manual\n", "eno1 inet manual\n link-down yes\n", [PUBLIC]),
    "folder not sourced": case({"interfaces": LO + CARD, "interfaces.d/public": BRIDGE}, [PUBLIC]),
    "iface without a name": case(FILE + "iface\n", [PUBLIC, PRIVATE]),
    "pinned, old name in the file": case(PIN, [PUBLIC], renamed={"eno1": "nic0"}),
}


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    """The files of ifupdown2: Debian's, or those in the folder that IFUPDOWN2 names."""
    if os.environ.get("IFUPDOWN2"):
        return Path(os.environ["IFUPDOWN2"])
    folder = tmp_path_factory.mktemp("ifupdown2")
    run("apt-get", "download", "ifupdown2", cwd=folder, timeout=120)
    run("dpkg-deb", "-x", next(folder.glob("*.deb")), folder)
    env = {"PATH": os.defpath}
    run("/usr/bin/python3", "-m", "compileall", "-q", "-d", "/usr/share", folder / "usr/share", env=env)
    return folder


def run_isolated(*argv, **how):
    """Run a program in a network and a mount namespace of its own."""
    env = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONDONTWRITEBYTECODE": "1"}
    command = ["unshare", "--net", "--mount", *map(str, argv)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=180, env=env, **how)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def reboot(package, scratch, node):
    program = Path(__file__).with_name("_ifupdown2_node.py")
    return run_isolated(sys.executable, program, package, scratch, input=json.dumps(node))


def observe_fates(seen):
    """Return what the boot did to each address."""
    return {
        address.partition("/")[0]: (
            "back" if address in seen["alone"] else "elsewhere" if address in seen["after"] else "lost"
        )
        for address in seen["before"]
    }


def predict_fates(seen):
    assert not seen["report"]["unread"]
    return {host: seen["report"]["addresses"][host]["fate"] for host in observe_fates(seen)}


@pytest.mark.parametrize("name", CASES)
def test_the_prediction_agrees_with_the_boot(name, package, tmp_path):
    node, lost, elsewhere = CASES[name]
    seen = reboot(package, tmp_path, node)
    fates = observe_fates(seen)
    assert PRIVATE in fates, "the first boot went well"
    assert predict_fates(seen) == fates
    assert {host for host, fate in fates.items() if fate == "lost"} == lost
    assert {host for host, fate in fates.items() if fate == "elsewhere"} == elsewhere


@pytest.mark.parametrize("line", ["source vrack.d/card", "source-directory /etc/network/vrack.d"])
def test_a_line_that_releases_of_ifupdown2_read_differently(line, package, tmp_path):
    node = case({"interfaces": f"{line}\n{LO}{BRIDGE}", "vrack.d/card": CARD})[0]
    seen = reboot(package, tmp_path, node)
    assert predict_fates(seen) == observe_fates(seen)


def test_an_address_from_a_post_up_line_is_set_by_something_else(package, tmp_path):
    text = FILE + f" post-up ip address add {MESH}/24 dev eno2\n"
    seen = reboot(package, tmp_path, case(text, before=text)[0])
    assert (observe_fates(seen)[MESH], predict_fates(seen)[MESH]) == ("back", "elsewhere")


def test_the_stand_in_reads_the_file_of_the_lab_as_ifquery_does(package, tmp_path):
    path = tmp_path / "interfaces"
    path.write_text(seed.interfaces("pve1") + "iface eno9 inet dhcp\n")
    (tmp_path / "scratch").mkdir()
    script = (
        "import json, os, sys, _ifupdown2_node as node\n"
        "from pve_corosync.node import subprocesses\n"
        "from pve_corosync.tools import interfaces\n"
        "node.isolate(*sys.argv[1:3])\n"
        "commands, inputs = interfaces.build_commands(sys.argv[3])\n"
        "real = subprocesses.run_all(commands, 60, inputs)\n"
        "os.environ['PATH'] = sys.argv[4] + ':' + os.environ['PATH']\n"
        "both = (real, subprocesses.run_all(commands, 60, inputs))\n"
        "print(json.dumps([{key: row.out for key, row in rows.items()} for rows in both]))\n"
    )
    words = ("-c", script, package, tmp_path / "scratch", path, STANDINS)
    real, stand_in = run_isolated(sys.executable, *words, cwd=Path(__file__).parent)
    assert "vrack0" in real["auto"].split() and stand_in["auto"] == real["auto"]
    assert interfaces.parse_graph(stand_in["graph"]) == interfaces.parse_graph(real["graph"])
    assert interfaces.parse_stanzas(stand_in["stanzas"]) == interfaces.parse_stanzas(real["stanzas"])
