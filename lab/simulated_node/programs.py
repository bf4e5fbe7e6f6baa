"""The programs that stand on the PATH of a simulated node: ``programs.py WORLD NODE PROGRAM WORD…``"""

from __future__ import annotations

import os
import sys
import time

if __name__ == "__main__":
    sys.dont_write_bytecode |= sys.pycache_prefix is None  # none beside these files
    # in place of this folder, whose files have the names of programs
    sys.path[0] = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lab.simulated_node import corosync, proxmox
from lab.simulated_node import world as cluster
from lab.simulated_node.process import Node, fail, show_key_as_roots

#: what sshd wrote on a node, one object of journalctl a line.
LOGINS = "var/log/sshd.json"
#: the services that start at a boot.
WANTS = "etc/systemd/system/multi-user.target.wants"


def salt(node: Node, program: str, words: list[str]) -> int:
    """Run the minion, or ``salt-call``, as a process of the node."""
    from lab.simulated_node.network import enter

    enter(node)
    if os.geteuid():
        show_key_as_roots(node)
    sys.executable, sys.dont_write_bytecode = f"{node.programs}/python3", False
    os.environ.update(node.environment())
    del sys.path[0]  # an installed Salt extension is not to be looked for in this repository
    from salt import scripts

    sys.argv = [f"{node.programs}/{program}", f"--config-dir={node.world.folder}/{node.name}", *words]
    return getattr(scripts, program.replace("-", "_"))() or 0


def systemctl(node: Node, words: list[str]) -> int:
    """``show``, ``is-active``, and what starts and stops units."""
    if "--version" in words:
        print("systemd 257 (257)\n+PAM")
        return 0
    verb, names = words[0], [word.removesuffix(".service") for word in words[1:] if word[0] != "-"]
    with node.world.change() as state:
        own = state["nodes"][node.name]
        if verb == "show":
            print("\n\n".join(_unit(own, name) for name in names if name[0].islower()))  # no properties
            return 0
        if verb == "enable":  # with --now
            own["units"] |= dict.fromkeys(names, 0)
            link = os.path.join(node.root, WANTS, words[-1])
            if link.endswith(".service") and not os.path.lexists(link):
                os.symlink(f"../{words[-1]}", link)
        known = [name for name in names if name in own["units"]]
        if verb == "is-active" or (verb == "is-enabled" and names[0].endswith(".timer")):
            return 0 if all(own["units"].get(name) for name in names) else 3
        for name in known:
            own["units"][name] = 0 if verb == "stop" else time.monotonic_ns() // 1000
            if name == "corosync":
                own["running"] = None if verb == "stop" else cluster.parsed(node.world.local(node.name))
            elif name == "pve-cluster" and verb != "stop":
                own["published"] = node.world.resolve(node.name, node.name)[0]
            elif name.endswith(".timer") and verb != "enable":
                del own["units"][name]
    missing = sorted(set(names) - set(known))
    return fail(f"Failed to {verb} {missing[0]}: Unit {missing[0]} not loaded.", 5) if missing else 0


def _unit(own, name):
    since = own["units"].get(name)
    active = "active" if since else "inactive"
    loaded = "not-found" if since is None else "loaded"
    rows = {"Id": f"{name}.service", "LoadState": loaded, "ActiveState": active, "MainPID": 77 * bool(since)}
    rows |= {"CanReload": "yes", "Result": "success", "ExecMainStatus": 0, "UnitFileState": "enabled"}
    return "\n".join(f"{key}={value}" for key, value in rows.items()) + (
        f"\nActiveEnterTimestampMonotonic={since or 0}"
    )


def systemd_run(node: Node, words: list[str]) -> int:
    """Take a timer; what it would start is not started."""
    unit = next(word.partition("=")[2] for word in words if word.startswith("--unit="))
    with node.world.change() as state:
        state["nodes"][node.name]["units"][f"{unit}.timer"] = time.monotonic_ns() // 1000
    return 0


def journalctl(node: Node, words: list[str]) -> int:
    """What sshd wrote; other programs of a simulated node write nothing."""
    path = f"{node.root}/{LOGINS}"
    if "json" in words and os.path.exists(path):
        with open(path, encoding="utf-8") as file:
            sys.stdout.write(file.read())
    return 0


def ip(node: Node, words: list[str]) -> int:
    """``ip [-d] -j addr``, ``ip -brief -4 address``, and ``ip route`` with ``get`` or ``match``."""
    import json

    own = node.world.read()["addresses"][node.name]
    if "match" in words:
        print(f"{words[-1].rpartition('.')[0]}.0/24 proto kernel scope link")
    elif "route" in words:
        source = words[words.index("from") + 1]
        card = next((f"{name}0" for name, address in own.items() if address == source), None)
        print(json.dumps([{"dst": words[words.index("get") + 1], "dev": card}] if card else []))
    elif "-j" in words:
        print(json.dumps([_card(name, address) for name, address in own.items()]))
    else:
        for name, address in own.items():
            print(f"{name + '0':<16} {'UP':<14} {address}/24 ")
    return 0


def _card(name, address):
    row = {"family": "inet", "local": address, "prefixlen": 24}
    return {"ifname": f"{name}0", "mtu": 1500, "operstate": "UP", "addr_info": [row]}


def getent(node: Node, words: list[str]) -> int:
    """``getent ahosts NAME``, out of the node's hosts file."""
    found = node.world.resolve(node.name, words[-1])
    for address in found:
        print(f"{address:<15} STREAM {words[-1]}")
    return 0 if found else 2


def perl(node: Node, words: list[str]) -> int:
    """``perl -MPVE::IPCC -e PROGRAM ADDRESS``: give pmxcfs a new address."""
    with node.world.change() as state:
        own = state["nodes"][node.name]
        if own["units"].get("pve-cluster"):
            own["published"] = words[-1]
    return 0 if own["units"].get("pve-cluster") else fail("Connection refused", 111)


def ssh(node: Node, words: list[str]) -> int:
    """Run a command as a process of the node that has the address, if packets arrive there."""
    import json

    place = next(number for number, word in enumerate(words) if word.startswith("root@"))
    address, state = words[place].removeprefix("root@"), node.world.read()
    if "-G" in words[:place]:  # ssh(1): print the settings, and connect to nothing
        print(f"user root\nhostname {address}\nport 22")
        return 0
    peer = next((name for name, rows in state["addresses"].items() if address in rows.values()), None)
    if not peer or not cluster.reaches(state, node.name, peer, address):
        return fail(f"ssh: connect to host {address} port 22: No route to host", 255)
    there = Node(node.world, peer)
    source = state["addresses"][node.name][cluster.network(state, peer, address)]
    port = 32768 + os.getpid() % 28000
    entry = {
        "__REALTIME_TIMESTAMP": str(time.time_ns() // 1000),
        "MESSAGE": f"Accepted publickey for root from {source} port {port} ssh2",
    }
    os.makedirs(f"{there.root}/var/log", exist_ok=True)
    with open(f"{there.root}/{LOGINS}", "a", encoding="utf-8") as file:
        file.write(json.dumps(entry) + "\n")
    command = [word for word in words[place + 1 :] if word != "--"]
    environment = there.environment() | {"SSH_CONNECTION": f"{source} {port} {address} 22"}
    os.execvpe("sh", ["sh", "-c", " ".join(command)], environment)


def none(*_words) -> int:
    """A program that is there, and has nothing to do."""
    return 0


def nft(node: Node, words: list[str]) -> int:
    """Load or list the node's firewall table."""
    from lab.simulated_node.nft import run

    return run(node.root, words)


PROGRAMS = {
    "corosync": corosync.daemon,
    "corosync-cfgtool": corosync.cfgtool,
    "corosync-cmapctl": corosync.cmapctl,
    "corosync-quorumtool": corosync.quorumtool,
    "getent": getent,
    "ha-manager": proxmox.ha_manager,
    "ip": ip,
    "journalctl": journalctl,
    "nft": nft,
    "perl": perl,
    "pmxcfs": none,
    "pvecm": proxmox.pvecm,
    "pvesm": proxmox.pvesm,
    "pvesr": proxmox.pvesr,
    "python3": proxmox.python,
    "ssh": ssh,
    "stat": proxmox.stat,
    "systemctl": systemctl,
    "systemd-run": systemd_run,
    "touch": proxmox.touch,
}
#: with the packages of the Python that has Salt; the others start faster without.
OF_SALT = ("pvecm", "salt-call", "salt-minion")


def main(folder: str, name: str, program: str, *words: str) -> int:
    """Run a program."""
    node = Node(cluster.ClusterState(folder), name)
    if program.startswith("salt-"):
        return salt(node, program, list(words))
    return PROGRAMS[program](node, list(words))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
