"""pmxcfs and the tools of Proxmox VE on a simulated node.

``/etc/pve`` is a folder of each node; what the nodes share is behind links in it. After :func:`mount`, a
process finds it as pmxcfs shows it: writable with quorum only.

A run starts hundreds of these programs: each imports by itself what it alone needs.
"""

from __future__ import annotations

import errno
import os
import sys
import time

from lab.simulated_node import world as cluster
from lab.simulated_node.process import Node, fail

WRITES = ("mkdir", "rmdir", "rename", "unlink", "open", "utime")
#: a lock that is as old may be taken by another node (memdb.c).
LOCK_S = 120
CERTIFICATE_DAYS = 730


def mount(node: Node) -> None:
    """Let this process find ``/etc/pve`` as pmxcfs shows it."""
    base, lstat, realpath = f"{node.root}/etc/pve", os.lstat, os.path.realpath

    def guarded(do):
        def write(path, *rest, **how):
            if str(path).startswith(base) and not cluster.quorate(node.world.read(), node.name):
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)
            return do(path, *rest, **how)

        return write

    for name in WRITES:
        setattr(os, name, guarded(getattr(os, name)))
    rename, utime, rmdir = os.rename, os.utime, os.rmdir

    def shown(path, **how):
        status = lstat(path, **how)
        if path != f"{base}/local" or cluster.quorate(node.world.read(), node.name):
            return status
        return os.stat_result([status.st_mode & ~0o222, *status[1:]])

    def renamed(old, new):
        rename(old, realpath(new) if str(new).startswith(base) else new)
        if new == f"{base}/corosync.conf":
            node.world.distribute(node.name)

    def timed(path, times=None, **how):
        if times != (0, 0) or not str(path).startswith(f"{base}/priv/lock/"):
            return utime(path, times, **how)
        if time.time() - lstat(path).st_mtime < LOCK_S:  # who asks for its end is told so
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        return rmdir(path)

    os.lstat, os.rename, os.utime = shown, renamed, timed


def python(node: Node, words: list[str]) -> int:
    """``python3 [-I] [-S] PROGRAM``: what the project starts to read or write ``/etc/pve``."""
    from importlib.machinery import SourceFileLoader  # unlike runpy, it keeps the bytecode

    from lab.simulated_node.network import enter

    words = [word for word in words if word not in ("-I", "-S")]
    enter(node)
    mount(node)
    sys.argv = words
    code = SourceFileLoader("__main__", words[0]).get_code("__main__")
    exec(code, {"__name__": "__main__", "__file__": words[0]})
    return 0


def stat(node: Node, words: list[str]) -> int:
    """``stat -c %f …/etc/pve/local``; anything else is asked of the real program."""
    if not words[-1].endswith("/etc/pve/local"):
        os.execv("/usr/bin/stat", ["stat", *words])
    print("a1ed" if cluster.quorate(node.world.read(), node.name) else "a16d")
    return 0


def touch(node: Node, words: list[str]) -> int:
    """``touch FILE…``"""
    mount(node)
    for path in words:
        try:
            os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644))
        except OSError as exc:
            return fail(f"touch: cannot touch '{path}': {exc.strerror}")
    return 0


def pvecm(node: Node, words: list[str]) -> int:
    """``pvecm add`` and ``pvecm updatecerts``."""
    commands = {"add": _join_cluster, "updatecerts": _update_certificates}
    if not words or words[0] not in commands:
        return fail(f"a simulated node has no pvecm {' '.join(words)}", 255)
    return commands[words[0]](node, words[1:])


def _join_cluster(node: Node, words: list[str]) -> int:
    """``pvecm add HOST --use_ssh --linkN ADDRESS… [--nodeid ID] [--votes N]``, as ``lab/standins`` has it."""
    from lab.standins.pve_lib import corosync_conf

    world, state = node.world, node.world.read()
    host, *rest = [word for word in words if word != "--use_ssh"]
    options = dict(zip(rest[::2], rest[1::2]))
    member = next((name for name, rows in state["addresses"].items() if host in rows.values()), None)
    if os.path.exists(f"{node.root}/{cluster.LOCAL}"):
        return fail("corosync config file already exists", 255)
    if not member or not cluster.reaches(state, node.name, member, host) or not _is_admitted(node, member):
        return fail("unable to copy ssh ID: exit code 1", 255)
    if not cluster.quorate(state, member):
        return fail("cluster not ready - no quorum?\nunable to add node: command failed", 255)

    shared = os.path.realpath(f"{world.root(member)}/{cluster.SHARED}")
    with open(shared, encoding="latin-1") as file:
        conf = corosync_conf.parse(file.read())
    entries = corosync_conf.nodes(conf)
    entry = entries.get(node.name) or {
        "name": node.name,
        "nodeid": options["--nodeid"],
        "quorum_votes": options.get("--votes", "1"),
    }
    entry |= {f"ring{number}_addr": options[f"--link{number}"] for number in corosync_conf.link_numbers(conf)}
    conf["nodelist"]["node"] = [row for _name, row in sorted((entries | {node.name: entry}).items())]
    conf["totem"]["config_version"] = str(int(conf["totem"]["config_version"]) + 1)
    data = corosync_conf.render(conf).encode("latin-1")
    cluster.replace(shared, data)
    world.distribute(member)

    with open(f"{world.root(member)}/{cluster.AUTHKEY}", "rb") as file:
        cluster.replace(f"{node.root}/{cluster.AUTHKEY}", file.read())
    cluster.replace(f"{node.root}/{cluster.LOCAL}", data)
    os.symlink(shared, f"{node.root}/{cluster.SHARED}")
    with world.change() as state:
        own = state["nodes"][node.name]
        own["running"], own["published"] = cluster.parsed(data), world.resolve(node.name, node.name)[0]
        own["units"] |= dict.fromkeys(("corosync", "pve-cluster"), time.monotonic_ns() // 1000)
    if code := _update_certificates(node, ["--force"]):
        return code
    print(f"successfully added node '{node.name}' to cluster.")
    return 0


def _is_admitted(node: Node, member: str) -> bool:
    """Return whether root of a node may log in on a member."""
    try:
        with open(f"{node.root}/root/.ssh/id_rsa.pub", encoding="ascii") as file:
            key = file.read().split()[1]
        with open(f"{node.world.root(member)}/root/.ssh/authorized_keys", encoding="ascii") as file:
            return key in file.read().split()
    except FileNotFoundError:
        return False


def _update_certificates(node: Node, words: list[str]) -> int:
    """``pvecm updatecerts [--force]``: the node's certificate and its host key for the others."""
    if not cluster.quorate(node.world.read(), node.name):
        return fail("got timeout when trying to ensure cluster certificates: no quorum (yet)", 4)
    folder = f"{node.root}/etc/pve/nodes/{node.name}"
    if "--force" in words or not os.path.exists(f"{folder}/pve-ssl.pem"):
        names = ["127.0.0.1", "::1", "localhost", node.world.resolve(node.name, node.name)[0], node.name]
        cluster.replace(f"{folder}/pve-ssl.pem", _certificate(node.name, names))
    with open(f"{node.root}/etc/ssh/ssh_host_rsa_key.pub", "rb") as file:
        cluster.replace(
            f"{folder}/ssh_known_hosts", b" ".join([node.name.encode(), *file.read().split()[:2]])
        )
    return 0


def _certificate(name, names):
    import contextlib
    import datetime
    import ipaddress

    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.timezone.utc)
    own = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    others = []
    for text in names:
        with contextlib.suppress(ValueError):
            others.append(x509.IPAddress(ipaddress.ip_address(text)))
            continue
        others.append(x509.DNSName(text))
    made = x509.CertificateBuilder(own, own, key.public_key(), x509.random_serial_number())
    made = made.not_valid_before(now).not_valid_after(now + datetime.timedelta(days=CERTIFICATE_DAYS))
    made = made.add_extension(x509.SubjectAlternativeName(others), critical=False).sign(key, hashes.SHA256())
    return made.public_bytes(serialization.Encoding.PEM)


def ha_manager(_node: Node, words: list[str]) -> int:
    """``ha-manager status`` of a cluster without resources, and the usage."""
    print("quorum OK" if words == ["status"] else "USAGE: ha-manager <COMMAND> [ARGS] [OPTIONS]")
    return 0


def pvesm(_node: Node, _words: list[str]) -> int:
    """``pvesm status`` of a node that has only the storage ``local``."""
    print("Name   Type   Status   Total (KiB)   Used (KiB)   Available (KiB)       %")
    print("local   dir   active       1048576            0           1048576   0.00%")
    return 0


def pvesr(node: Node, words: list[str]) -> int:
    """``pvesr list``, ``status`` and ``run --id JOB --verbose``."""
    import subprocess

    state = node.world.read()
    own = {name: job for name, job in state["jobs"].items() if job["source"] == node.name}
    if words == ["list"]:
        print(f"{'JobID':<20} {'Target':<20} {'Schedule':>10} {'Rate':>5} {'Enabled':>8}")
        for name, job in state["jobs"].items():
            print(f"{name:<20} {'local/' + job['target']:<20} {'*/15':>10} {'-':>5} {'yes':>8}")
        return 0
    if words == ["status"]:
        row = "%-10s %-10s %-20s %20s %20s %10s %10s %s"
        print(row % ("JobID", "Enabled", "Target", "LastSync", "NextSync", "Duration", "FailCount", "State"))
        for name, job in own.items():
            cells = (job["last"], "pending", "-", job["failed"], job["state"])
            print(row % (name, "Yes", f"local/{job['target']}", *cells))
        return 0
    name = words[words.index("--id") + 1]
    there = f"root@{state['nodes'][own[name]['target']]['published']}"
    went = subprocess.run(["ssh", there, "--", "true"], capture_output=True, text=True, check=False)
    with node.world.change() as state:
        job = state["jobs"][name]
        if went.returncode:
            job |= {"failed": job["failed"] + 1, "state": went.stderr.strip()}
        else:
            job |= {"failed": 0, "state": "OK", "last": cluster.now()}
    print(went.stderr.strip() or "end replication job")
    return went.returncode
