"""Debian packages that only some tests need, as a cached layer over the root that all nodes share.

The layer is the upper folder of an overlay in which apt-get has run. It is kept in the cache folder of that
root, and is deleted with it.
"""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Sequence
from pathlib import Path

from lab import base, cgroups
from lab.shell import note

#: runs in the overlay, with the packages as arguments. No service is started.
INSTALL = """
export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
apt-get -qq update
apt-get -y -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io --no-install-recommends install "$@"
rm /usr/sbin/policy-rc.d
"""
#: what the installation leaves behind, and no node needs. A test enables the units that it uses.
LEFTOVERS = ("etc/resolv.conf", "etc/machine-id", "etc/systemd", "var/lib/apt/lists", "var/cache/apt")


def provide(suite: str, packages: Sequence[str]) -> Path:
    """Return the layer that adds packages to the root of a suite; build it if the cache has none."""
    root = base.provide(suite)
    recipe = "\n".join([INSTALL, *LEFTOVERS, *sorted(packages)])
    target = root.with_name(f"layer-{hashlib.sha256(recipe.encode()).hexdigest()[:12]}")
    if not target.is_dir():
        with base.locked():
            if not target.is_dir():
                _build(root, packages, target)
    return target


def _build(root: Path, packages: Sequence[str], target: Path) -> None:
    """Install the packages beside the layer's place; it appears in the cache by one rename."""
    note(f"{', '.join(packages)} are installed into a layer for the nodes, once.")
    work = root.with_name("building-layer")
    shutil.rmtree(work, ignore_errors=True)
    for part in ("upper", "work", "root"):
        (work / part).mkdir(parents=True)
    overlay = f"lowerdir={root},upperdir={work}/upper,workdir={work}/work"
    mount = 'mount -t overlay overlay -o "$1" "$2" && shift 2 && exec "$@"'
    mounted = ["unshare", "--mount", "sh", "-c", mount, "sh", overlay, f"{work}/root"]
    inside = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", f"--directory={work}/root"]
    inside += ["--resolv-conf=copy-host", "--timezone=off", "sh", "-ec", INSTALL, "sh", *packages]
    log = root.with_name("layer.log")
    cgroup = cgroups.make("pcl_building")
    try:
        cgroups.run_long("installing the packages", [*mounted, *inside], log, cgroup)
    finally:
        cgroups.kill(cgroup)
    for name in LEFTOVERS:
        path = work / "upper" / name
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    (work / "upper").rename(target)
    shutil.rmtree(work)
