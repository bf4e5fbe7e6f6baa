"""The Debian root that all nodes of a suite share: what is in it, and how it is built.

A change of this file makes new roots (lab/base.py), which takes minutes.
"""

from __future__ import annotations

import configparser
import os
import re
import shlex
import shutil
from pathlib import Path

from lab import cgroups, host, requirements
from lab.shell import run

SALT_COMMANDS = ("salt", "salt-call", "salt-key", "salt-master", "salt-minion", "salt-run")
NEVER_IMPORTED = "/site-packages/(libcloud|cherrypy|cheroot|virtualenv|pip|salt/templates)/"
MIRROR = os.environ.get("LAB_MIRROR", "http://deb.debian.org/debian")
# Nothing here serves the lab, and all of it costs boot time.
MASKED = (
    "apt-daily.timer",
    "apt-daily-upgrade.timer",
    "dpkg-db-backup.timer",
    "e2scrub_all.timer",
    "fstrim.timer",
    "systemd-timesyncd.service",
    "systemd-logind.service",
    "systemd-networkd.service",
    "systemd-resolved.service",
    "systemd-firstboot.service",
    "systemd-ask-password-wall.path",
    "systemd-ask-password-console.path",
    "console-getty.service",
    "getty.target",
    "e2scrub_reap.service",
    "systemd-modules-load.service",
    "systemd-pcrphase.service",
    "systemd-pcrphase-sysinit.service",
    "ldconfig.service",
)


def packages() -> list[str]:
    """Return the Debian packages of a node: those of lab/packages.txt and $LAB_PACKAGES."""
    text = (host.REPO / "lab" / "packages.txt").read_text(encoding="utf-8")
    named = {line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")}
    return sorted(named.union(os.environ.get("LAB_PACKAGES", "").split()))


def build(suite: str, root: Path, cgroup: Path) -> None:
    """Bootstrap, add Salt, tidy up.

    root
        an empty folder; what the programs say goes to files beside it
    cgroup
        where all that runs for it is
    """
    _bootstrap(suite, root, cgroup)
    _add_salt(suite, root, cgroup)
    _tidy(root)


def _bootstrap(suite: str, root: Path, cgroup: Path) -> None:
    """Run mmdebstrap with the machine's own apt proxy settings, if it has any."""
    options = [f"--aptopt={line}" for line in _apt_settings()]
    argv = [
        "mmdebstrap",
        "--variant=minbase",
        "--mode=root",
        "--components=main",
        f"--keyring={host.KEYRING}",
        f"--include={','.join(packages())}",
        *options,
        "--dpkgopt=force-unsafe-io",
        "--dpkgopt=path-exclude=/usr/share/man/*",
        "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-exclude=/usr/share/locale/*",
        suite,
        str(root),
        MIRROR,
    ]
    cgroups.run_long("stage 1 of 2: installing Debian", argv, root.parent / "mmdebstrap.log", cgroup)


def _apt_settings() -> list[str]:
    """Return the host's settings that say how to reach an archive, as lines for an apt.conf."""
    keep = re.compile(r"Acquire::(?:https?::Proxy|Check-Valid-Until|Check-Date|Retries)\b")
    return [line for line in run(["apt-config", "dump"], check=False).stdout.splitlines() if keep.match(line)]


def _add_salt(suite: str, root: Path, cgroup: Path) -> None:
    """Install Salt into /opt/salt, the way this machine installs Python packages."""
    log = root.parent / "salt.log"
    binds, settings = _pip_settings()
    constraints = Path("/opt", requirements.CONSTRAINTS.name)
    for path in (requirements.CONSTRAINTS, requirements.INSTALLER):
        shutil.copy(path, root / "opt")
    settings += [f"--setenv={k}={v}" for k, v in requirements.build_pip_variables(constraints).items()]
    inside = [
        "systemd-nspawn",
        "--quiet",
        "--register=no",
        "--keep-unit",
        f"--directory={root}",
        "--resolv-conf=copy-host",
        "--timezone=off",
        *binds,
        *settings,
        "--setenv=PIP_NO_CACHE_DIR=1",
    ]
    python = "/opt/salt/bin/python"
    commands = [
        ["python3", "-m", "venv", "/opt/salt"],
        [python, f"/opt/{requirements.INSTALLER.name}", requirements.format_requirement(suite)],
        # pip would compile on one processor, and also the large packages that no node imports
        [python, "-m", "compileall", "-qj0", "-x", NEVER_IMPORTED, "/opt/salt"],
    ]
    cgroups.run_long("stage 2 of 2: installing Salt", [*inside, *_chain(commands)], log, cgroup)
    for bind in binds:  # systemd-nspawn leaves an empty file or folder where each of them was
        _remove_empty(root, Path(bind.partition("=")[2]))
    for name in SALT_COMMANDS:
        (root / "usr/local/bin" / name).symlink_to(f"/opt/salt/bin/{name}")


def _chain(commands: list[list[str]]) -> list[str]:
    """Return one command that runs several, until one fails."""
    return ["sh", "-ec", "\n".join(map(shlex.join, commands))]


def _remove_empty(root: Path, path: Path) -> None:
    """Delete an empty file or folder of the root, and the folders above it that are empty then."""
    inside = root / path.relative_to("/")
    if inside.is_file() and not inside.stat().st_size:
        inside.unlink()
    for above in (inside, *inside.parents):
        if above == root or (above.is_dir() and any(above.iterdir())):
            return
        if above.is_dir():
            above.rmdir()


def _pip_settings() -> tuple[list[str], list[str]]:
    """Translate the host's pip configuration to options of systemd-nspawn.

    Returns (binds, settings): the folders and files that the configuration names, bound read-only at the same
    place for the time of the build, and every setting as a PIP_… variable.
    """
    values: dict[str, str] = {}
    for path in (Path("/etc/pip.conf"), Path.home() / ".pip/pip.conf", Path.home() / ".config/pip/pip.conf"):
        parser = configparser.ConfigParser(interpolation=None)
        parser.read(path, encoding="utf-8")
        for section in ("global", "install"):
            if parser.has_section(section):
                values.update(
                    {
                        f"PIP_{key.upper().replace('-', '_')}": " ".join(value.split())
                        for key, value in parser.items(section)
                    }
                )
    values.update({key: value for key, value in os.environ.items() if key.startswith("PIP_")})
    values.update(
        {key: os.environ[key] for key in ("http_proxy", "https_proxy", "no_proxy") if key in os.environ}
    )
    named = {word.removeprefix("file://") for value in values.values() for word in value.split()}
    local = {Path(word) for word in named if word.startswith("/") and Path(word).exists()}
    # An index page refers to files beside it: bind the folder above a simple/ index.
    local = {path.parent if path.name == "simple" else path for path in local}
    return (
        [f"--bind-ro={path}" for path in sorted(local)],
        [f"--setenv={key}={value}" for key, value in sorted(values.items())],
    )


def _tidy(root: Path) -> None:
    """Take out what must differ between nodes, and what slows a boot down."""
    for path in [
        *root.glob("etc/ssh/ssh_host_*"),
        root / "etc/machine-id",
        root / "etc/hostname",
        root / "etc/resolv.conf",
        root / "etc/corosync/corosync.conf",
        root / "etc/corosync/authkey",
    ]:
        path.unlink(missing_ok=True)
    (root / "etc/machine-id").write_text("uninitialized\n", encoding="ascii")
    for part in ("var/lib/apt/lists", "var/cache/apt", "usr/share/doc"):
        shutil.rmtree(root / part, ignore_errors=True)
    units = root / "etc/systemd/system"
    for unit in MASKED:
        (units / unit).unlink(missing_ok=True)
        (units / unit).symlink_to("/dev/null")
    for want in [*units.glob("*.wants/corosync*.service"), *units.glob("*.wants/remote-fs.target")]:
        want.unlink()
