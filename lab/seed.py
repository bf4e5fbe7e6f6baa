"""Everything that is written to a machine's disk before its first boot."""

import os
import re
import shutil
import textwrap
import uuid
from pathlib import Path

from lab import host, package, pve
from lab.naming import DOMAIN, SHORT
from lab.network import CARD, MASTER_ADDRESS, NETWORKS, VRACK, address, list_networks
from lab.patience import patient
from lab.shell import run
from lab.state import MASTER

CLUSTER_NAME = "prod"
# A guest of the first node, and the job that replicates it to the second.
GUEST = (
    "/etc/pve/nodes/{node}/qemu-server/100.conf",
    "name: shop\nmemory: 512\nscsi0: local-zfs:vm-100-disk-0,size=1M\n",
)
JOB = "100-0"
VOLUMES = "/var/lib/lab-volumes/local-zfs"
# What Proxmox VE's installer leaves in /etc/pve, on ZFS.
INSTALLED = {
    "datacenter.cfg": "keyboard: en-us\n",
    "storage.cfg": (
        "dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup\n\n"
        "zfspool: local-zfs\n\tpool rpool/data\n\tsparse\n\tcontent images,rootdir\n"
    ),
}
# ssh prefers the other two, and Proxmox VE publishes only the RSA key.
HOST_KEYS = {"rsa": ("-t", "rsa", "-b", "2048"), "ecdsa": ("-t", "ecdsa"), "ed25519": ("-t", "ed25519")}
SOURCE = "/srv/pve-corosync"
PILLAR = "/srv/pillar"
DRAFT_PILLAR = "/srv/pillar-dev"
MORE_PILLAR = "/etc/salt/pillar.json"
# Salt's own packages run the master as the user `salt` (release notes of 3006.0), a Salt from PyPI
# runs as root. Each release of the lab has one of them; a master with the wheel always has `salt`.
USERS = {"bookworm": "salt", "trixie": "root"}
# What those packages make and give to their user (pkg/debian/salt-master.postinst).
OF_USER = """d /etc/salt/master.d 0755 {user} {user}
d /etc/salt/pki/master 0700 {user} {user}
d /run/salt/master 0755 {user} {user}
d /var/cache/salt/master 0755 {user} {user}
Z /var/cache/salt/master - {user} {user}
d /var/log/salt 0755
f /var/log/salt/key 0640 {user} {user}
f /var/log/salt/master 0640 {user} {user}
"""
# The manual types `salt` without a timeout, and a busy minion answers late.
BARE_MASTER = """user: {user}
auto_accept: True
worker_threads: 3
timeout: {seconds}
pve_corosync: {{gather_timeout: 10}}
"""
MINION_STATE = "states/corosync/minion.sls"
MINION_SETTINGS = "/etc/salt/minion.d/reconnect.conf"
# Settings that shorten a boot.
TUNED_MINION = """mine_enabled: False
enable_gpu_grains: False
enable_fqdns_grains: False
auth_timeout: 3
acceptance_wait_time: 1
random_reauth_delay: 1
master_tries: -1
scheduler_before_connect: True
"""


#: the folders of code that ``saltutil.sync_all`` brings to a minion, and to the master.
MINION_CODE = ("beacons", "grains", "modules", "output", "states", "utils")
MASTER_CODE = ("modules", "output", "runners", "states", "utils")


class Disk:
    """Write files below the overlay's upper layer of a machine that is not running."""

    def __init__(self, root):
        self.root = Path(root)

    def write(self, path, content, mode=0o644):
        """Write a file, given as text or bytes, with the folders above it."""
        target = self.root / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(content if isinstance(content, bytes) else content.encode())
        target.chmod(mode)

    def copy(self, source, path, mode):
        """Copy a file of the host."""
        self.write(path, Path(source).read_bytes(), mode)

    def copy_code(self, checkout: Path, cache: str, kinds: tuple[str, ...]) -> None:
        """Fill one of Salt's caches as ``saltutil.sync_all`` does, which takes most of a boot's time."""
        compiled = shutil.ignore_patterns("__pycache__")
        for kind in kinds:
            if not (checkout / f"_{kind}").is_dir():  # an earlier release
                continue
            for target in (f"files/base/_{kind}", f"extmods/{kind}"):
                shutil.copytree(
                    checkout / f"_{kind}", self.root / cache.lstrip("/") / target, ignore=compiled
                )

    def unit(self, name):
        """Install and enable a unit of lab/units."""
        units = "/etc/systemd/system"
        self.copy(host.REPO / "lab/units" / f"{name}.service", f"{units}/{name}.service", 0o644)
        self.link(f"{units}/multi-user.target.wants/{name}.service", f"{units}/{name}.service")

    def link(self, path, target):
        """Make a symbolic link, in place of one that is there."""
        link = self.root / path.lstrip("/")
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(target)


def hosts(nodes, network=VRACK):
    """Return /etc/hosts of every machine: the nodes' names on one network, in PVE's form."""
    lines = ["127.0.0.1 localhost", "::1 localhost", f"{MASTER_ADDRESS} {MASTER}.{DOMAIN} {MASTER} salt"]
    lines += [f"{address(node, network)} {node}.{DOMAIN} {node}" for node in nodes]
    return "\n".join(lines) + "\n"


#: Corosync logs under a spin lock that its own log thread takes too (libqb). A lab has more Corosyncs than
#: the machine has processors: two that wait for that lock with realtime priority kept both processors from
#: everything else, for up to 17 s (perf: 99 % in pthread_spin_lock). Refused that priority, Corosync takes
#: the highest of the usual ones (corosync.conf(5), sched_rr). It would leave its unit's cgroup too, which it
#: does not on a node (move_to_root_cgroup: auto): that is refused as well.
NO_REALTIME = "[Service]\nRestrictRealtime=yes\nProtectControlGroups=yes\n"


def installer_hosts(machine):
    """Return /etc/hosts as the installer leaves it, without other nodes. The master's line stands for DNS."""
    own = [] if machine == MASTER else [machine]
    multicast = "ff02::1 ip6-allnodes\nff02::2 ip6-allrouters\n"
    return f"{hosts(own)}\n# The following lines are desirable for IPv6 capable hosts\n\n{multicast}"


def interfaces(node, networks=NETWORKS):
    """Return /etc/network/interfaces of a node, as Proxmox VE writes it."""
    cards = [
        f"auto {CARD[network]}\niface {CARD[network]} inet static\n\taddress {address(node, network)}/24\n"
        for network in networks
    ]
    return "\n".join(["auto lo\niface lo inet loopback\n", *cards])


def corosync_conf(nodes, network=VRACK, version=1, naming=SHORT):
    """Return corosync.conf with one link, as PVE's tools write it: keys sorted, two blanks, link blocks."""
    blocks = [
        f"""  node {{
    name: {node}
    nodeid: {naming.nodeid(node)}
    quorum_votes: 1
    ring0_addr: {address(node, network)}
  }}
"""
        for node in nodes
    ]
    return f"""logging {{
  debug: off
  to_syslog: yes
}}

nodelist {{
{"".join(blocks)}}}

quorum {{
  provider: corosync_votequorum
}}

totem {{
  cluster_name: {CLUSTER_NAME}
  config_version: {version}
  interface {{
    linknumber: 0
  }}
  ip_version: ipv4-6
  link_mode: passive
  secauth: on
  version: 2
}}

"""


def nodes_sls(nodes, networks=NETWORKS, naming=SHORT):
    """Return pillar/corosync/nodes.sls for these nodes; pillar/ itself has the one for two."""
    lines = ["# The nodes, by name, and the address of each in every network.", "corosync:", "  nodes:"]
    for node in nodes:
        addresses = ", ".join(f"{network}: {address(node, network)}" for network in networks)
        minion = f"minion: {naming.minion(node)}, " if naming.minion(node) != node else ""
        lines.append(f"    {node}: {{nodeid: {naming.nodeid(node)}, {minion}addresses: {{{addresses}}}}}")
    return "\n".join(lines) + "\n"


def pillar(record, nodes, naming):
    """Return the folder of the master's pillar: the repository's own for the demo, else a copy."""
    shipped = host.REPO / "pillar"
    networks = list_networks(record)
    if len(nodes) == 2 and networks == NETWORKS and naming == SHORT:
        return shipped
    copy = record.folder / "pillar"
    shutil.copytree(shipped, copy, dirs_exist_ok=True)
    (copy / "corosync/nodes.sls").write_text(nodes_sls(nodes, networks, naming), encoding="utf-8")
    return copy


def seed(record, nodes, naming, root=None):
    """Fill the disks of all nodes and of the master.

    root
        the folder with a real Proxmox VE's files that is below the disks of the nodes, or None
    """
    keys = _ssh_keys(record, nodes)
    authkey = os.urandom(256)
    wheel = record.read().get("wheel")
    bare_user = record.read().get("bare_user")
    checkout = Path(record.read().get("checkout", host.REPO))
    for machine in [*nodes, MASTER]:
        disk = Disk(record.disk(machine))
        disk.write("/etc/hostname", f"{machine}\n")
        disk.write("/etc/machine-id", f"{uuid.uuid4().hex}\n")
        disk.write("/etc/hosts", installer_hosts(machine) if wheel else hosts(nodes))
        if machine == MASTER:
            user = bare_user or ("salt" if wheel else master_user(record.read()["suite"]))
            _seed_master(disk, user, is_bare=bool(bare_user))
            if wheel:
                disk.copy(wheel, f"{package.FOLDER}/{Path(wheel).name}", 0o644)
                disk.link("/usr/local/bin/salt-pip", "/opt/salt/bin/pip")
            else:
                disk.copy_code(checkout, "/var/cache/salt/master", MASTER_CODE)
        else:
            disk.write("/etc/network/interfaces", interfaces(machine, list_networks(record)))
            _seed_node(disk, machine, nodes, naming, authkey, keys, root)
            disk.write(
                "/etc/salt/minion", f"master: {MASTER}\npillarenv: base\n" + ("" if wheel else TUNED_MINION)
            )
            if not wheel:
                disk.write(MINION_SETTINGS, read_minion_settings(checkout))
                disk.copy_code(checkout, "/var/cache/salt/minion", MINION_CODE)


def read_minion_settings(checkout: Path = host.REPO) -> str:
    """Return the file that the state ``corosync.minion`` of a checkout writes; ours if it lacks the state."""
    state = checkout / MINION_STATE if (checkout / MINION_STATE).exists() else host.REPO / MINION_STATE
    (contents,) = re.findall(r"- contents: \|\n((?: {8}.*\n)+)", state.read_text(encoding="utf-8"))
    return textwrap.dedent(contents)


def master_user(suite):
    """Return who the master of a release runs as; root where others may not read this repository."""
    readable = all(path.stat().st_mode & 0o004 for path in (host.REPO, host.REPO / "setup.cfg"))
    return USERS[suite] if readable else "root"


def _seed_master(disk, user, is_bare):
    if user != "root":
        disk.write("/etc/sysusers.d/salt.conf", f"u {user} -\n")
        disk.write("/etc/tmpfiles.d/salt.conf", OF_USER.format(user=user))
    for unit in ("corosync", "ssh"):
        disk.link(f"/etc/systemd/system/{unit}.service", "/dev/null")
    disk.unit("salt-master")
    if is_bare:
        disk.write("/etc/salt/master", BARE_MASTER.format(user=user, seconds=round(patient(10))))
        return
    disk.write(
        "/etc/salt/master",
        f"""# The lab's master: file_roots as docs/install.md has it, with the repository as it stands.
id: {MASTER}
user: {user}
interface: {MASTER_ADDRESS}
auto_accept: True
file_roots:
  base: [/srv/salt, {SOURCE}/states]
# A developer's checkout holds what Python compiled.
file_ignore_glob: ['*.pyc', '*/__pycache__/*']
pillar_roots:
  base: [{PILLAR}]
  dev: [{DRAFT_PILLAR}]
# What is written there is laid over the pillar, from the next call on.
ext_pillar:
  - cmd_json: cat {MORE_PILLAR}
# As docs/watch.md has it; no node has the beacon before someone applies its state.
reactor:
  - 'salt/beacon/*/corosync/*': [salt://reactor/watch.sls]
worker_threads: 3
# four labs share two cores in the tests: a node that is late is not silent
pve_corosync:
  gather_timeout: 10
  minions: 'pve*'
timeout: 5
gather_job_timeout: 4
""",
    )
    disk.write(MORE_PILLAR, "{}\n")
    disk.write("/srv/salt/top.sls", "base:\n  'pve*':\n    - corosync\n")


def _seed_node(disk, node, nodes, naming, authkey, keys, root):
    conf = corosync_conf(nodes, naming=naming)
    # The second copy of each is what lab-reset goes back to.
    for folder in ("/etc/corosync", "/usr/local/share/lab"):
        disk.write(f"{folder}/corosync.conf", conf)
        disk.write(f"{folder}/authkey", authkey, 0o400)
    disk.copy(disk.root / "etc/hosts", "/usr/local/share/lab/hosts", 0o644)
    disk.unit("networking")
    disk.copy(host.REPO / "lab/lab-reset", "/usr/local/sbin/lab-reset", 0o755)
    disk.write(
        "/etc/systemd/system/corosync.service.d/pve.conf",
        "[Unit]\nConditionPathExists=/etc/corosync/corosync.conf\n\n[Service]\nPrivateTmp=yes\n",
    )
    disk.write("/etc/systemd/system/corosync.service.d/lab.conf", NO_REALTIME)
    disk.link(
        "/etc/systemd/system/multi-user.target.wants/corosync.service", "/lib/systemd/system/corosync.service"
    )
    disk.write("/etc/pve/.keep", "")
    (disk.root / "etc/pve/.keep").unlink()
    disk.unit("salt-minion")
    pve.seed(disk, root)
    disk.write("/etc/salt/minion_id", naming.minion(node))
    disk.write("/root/.ssh/authorized_keys", "".join(keys[name]["root.pub"] for name in nodes), 0o600)
    disk.write("/root/.ssh/id_rsa", keys[node]["root"], 0o600)
    disk.write("/root/.ssh/id_rsa.pub", keys[node]["root.pub"])
    (disk.root / "root").chmod(0o700)
    (disk.root / "root/.ssh").chmod(0o700)
    for algorithm in HOST_KEYS:
        disk.write(f"/etc/ssh/ssh_host_{algorithm}_key", keys[node][algorithm], 0o600)
        disk.write(f"/etc/ssh/ssh_host_{algorithm}_key.pub", keys[node][f"{algorithm}.pub"])
    disk.write("/etc/ssh/sshd_config.d/lab.conf", "PermitRootLogin yes\nUseDNS no\nUsePAM no\n")


def _ssh_keys(record, nodes):
    """Make host and root keys of the nodes; returns {node: {"root", "root.pub", "rsa", "rsa.pub" …}}."""
    folder = record.folder / "keys"
    folder.mkdir(mode=0o700)
    keys = {}
    for node in nodes:
        keys[node] = {}
        for kind, options in {"root": HOST_KEYS["rsa"], **HOST_KEYS}.items():
            path = folder / f"{node}-{kind}"
            run(["ssh-keygen", "-q", *options, "-N", "", "-C", f"root@{node}", "-f", path])
            keys[node][kind] = path.read_text(encoding="ascii")
            keys[node][f"{kind}.pub"] = path.with_name(f"{path.name}.pub").read_text(encoding="ascii")
    shutil.rmtree(folder)
    return keys
