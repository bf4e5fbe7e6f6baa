"""A simulated node as its programs see it."""

from __future__ import annotations

import os
import sys

from lab.simulated_node import world as cluster


class Node:
    """A simulated node, as its programs see it."""

    def __init__(self, world: cluster.ClusterState, name: str) -> None:
        self.world, self.name = world, name

    @property
    def root(self) -> str:
        """The folder that is its ``/``."""
        return self.world.root(self.name)

    @property
    def programs(self) -> str:
        """The folder with its programs, which come first on its PATH."""
        return os.path.join(self.world.folder, self.name, "bin")

    def environment(self) -> dict[str, str]:
        """Return the environment of its processes."""
        path = f"{self.programs}:{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
        return {**os.environ, "PATH": path, "RING_ROOT": self.root}


def show_key_as_roots(node: Node) -> None:
    """Let a process without root find the cluster's key owned by root, to whom it cannot give the file."""
    key, chown, stat = f"{node.root}/{cluster.AUTHKEY}", os.chown, os.stat

    def is_key(status):
        try:
            return os.path.samestat(status, stat(key))
        except OSError:  # a node that is freshly installed has none
            return False

    def with_owner(read_status):
        def read(path, **how):
            status = read_status(path, **how)
            is_roots = is_key(status) if isinstance(path, int) else path == key
            return os.stat_result([*status[:4], 0, 0, *status[6:]]) if is_roots else status

        return read

    os.stat, os.lstat = with_owner(os.stat), with_owner(os.lstat)
    os.fstat = with_owner(os.fstat)
    os.chown = lambda path, *owner, **how: None if path == key else chown(path, *owner, **how)


def fail(text: str, code: int = 1) -> int:
    """Print an error, and return the exit code."""
    print(text, file=sys.stderr)
    return code
