"""Take a lab down when the process that made it has ended, however it ended: also by kill -9.

It is a process in the lab's cgroup that waits for the end of its standard input, which only that process
holds. An ordinary `down` ends it with all the rest.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from lab import cgroups, host

NAME = "keeper"


def start(lab: str, prefix: str) -> None:
    """Begin to wait for the end of this process."""
    cgroup = cgroups.make(f"{prefix}/{NAME}")
    end, held = os.pipe()  # `held` is closed by the kernel, no sooner than this process ends
    subprocess.Popen(
        [sys.executable, "-B", "-m", "lab.keeper", lab],
        stdin=end,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        cwd=host.REPO,
        preexec_fn=lambda: cgroups.enter(cgroup),
    )
    os.close(end)


def main() -> None:
    """Wait, then clear up from outside of the lab's cgroup, which ends on the way."""
    sys.stdin.buffer.read()
    cgroups.enter(cgroups.root() or Path("/"))
    subprocess.run([sys.executable, host.REPO / "lab/lab", "--name", sys.argv[1], "down"], check=True)


if __name__ == "__main__":
    main()
