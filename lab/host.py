"""What the lab needs from the machine it runs on."""

import os
import shutil
import tempfile
from pathlib import Path

from lab import cgroups
from lab.shell import LabError, note, run

PROGRAMS = {
    "mmdebstrap": "mmdebstrap",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
    "nft": "nftables",
    "nsenter": "util-linux",
    "unshare": "util-linux",
    "mount": "mount",
    "ssh-keygen": "openssh-client",
}
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
HOME = Path(os.environ.get("LAB_HOME", "/var/lib/pve-corosync-lab"))
CACHE = Path(os.environ.get("LAB_CACHE", "/var/cache/pve-corosync-lab"))
REPO = Path(__file__).resolve().parent.parent


def require_root():
    """Refuse early: every act of the lab needs root."""
    if os.geteuid() != 0:
        raise LabError("the lab mounts file systems and makes network namespaces, which needs root")


def prepare():
    """Install missing programs and look for all that a lab needs.

    Raises LabError, which says in one sentence why no lab can run here.
    """
    require_root()
    os.environ["PATH"] = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    if run(["unshare", "--mount", "true"], check=False).returncode:
        raise LabError(
            "root may not mount file systems here, as in most containers: a lab needs CAP_SYS_ADMIN"
        )
    install_missing()
    if not Path("/dev/fuse").exists():
        load("fuse")
    if not Path("/dev/fuse").exists():
        raise LabError(
            "/dev/fuse is missing, which /etc/pve needs: load the kernel module fuse (modprobe fuse)"
        )
    if not Path("/proc/self/ns/net").exists():
        raise LabError("this kernel has no network namespaces (CONFIG_NET_NS)")
    probe_cgroups()
    probe_overlay()


def install_missing():
    """Install with apt-get what is not there; nothing is touched when all of it is."""
    lacking = sorted({package for program, package in PROGRAMS.items() if not shutil.which(program)})
    if not KEYRING.exists():
        lacking.append("debian-archive-keyring")
    if not lacking:
        return
    if not shutil.which("apt-get"):
        raise LabError(f"please install {', '.join(lacking)}: this machine has no apt-get to do it with")
    note(f"installing {', '.join(lacking)}")
    env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    run(["apt-get", "-qq", "update"], timeout=300, env=env)
    run(["apt-get", "-qq", "-y", "--no-install-recommends", "install", *lacking], timeout=600, env=env)


def load(module):
    """Load a kernel module, on machines that have modules; whether it helped is for the caller to see."""
    if shutil.which("modprobe"):
        run(["modprobe", module], check=False)


def probe_cgroups():
    """Make a cgroup and remove it."""
    root = cgroups.root()
    if root is None:
        raise LabError("no cgroup2 hierarchy is mounted below /sys/fs/cgroup: the nodes' systemd needs one")
    probe = root / f"pcl-probe-{os.getpid()}"
    try:
        probe.mkdir()
        probe.rmdir()
    except OSError as error:
        raise LabError(f"no cgroup can be made in {root}, and each node is one: {error.strerror}") from None


def probe_overlay():
    """Mount a small overlay where the nodes' disks will be, in a mount namespace of its own."""
    HOME.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=HOME, prefix=".probe-") as folder:
        for part in ("lower", "upper", "work", "root"):
            Path(folder, part).mkdir()
        options = f"lowerdir={folder}/lower,upperdir={folder}/upper,workdir={folder}/work"
        argv = ["unshare", "--mount", "mount", "-t", "overlay", "overlay", "-o", options, f"{folder}/root"]
        if run(argv, check=False).returncode:
            load("overlay")
            if run(argv, check=False).returncode:
                raise LabError(
                    f"no overlay can be mounted in {HOME}: the kernel lacks overlayfs, or that folder is "
                    "on a file system that cannot carry one (name another with LAB_HOME=/folder)"
                )
