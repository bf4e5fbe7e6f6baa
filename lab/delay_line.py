"""Delay on a cable, without netem, which the kernels of many virtual machines lack.

A rule of ``faults.py`` diverts every frame for a machine, ARP too, to a TAP device. This process reads it
there, holds it, and sends it on with a mark that the rule lets pass.
"""

from __future__ import annotations

import collections
import contextlib
import fcntl
import functools
import os
import select
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

from lab import cgroups, host
from lab.shell import LabError, run

MARK = 1
#: of linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TAP_NO_PI = 0x1002


def name_tap(port: str) -> str:
    return f"d{port}"


def set_delays(prefix: str, hub: str, delays: dict[str, int]) -> None:
    """Have exactly these lines run: ``{port: round trip in ms}``. Each has a cgroup below the lab's.

    A line reads its delay from the alias of its port, so that a change loses no frame.
    """
    for port, round_trip_ms in delays.items():
        run(["ip", "-n", hub, "link", "set", port, "alias", round_trip_ms])
    wanted = {f"delay-{port}": port for port in delays}
    for cgroup in Path(cgroups.root() or "/", prefix).glob("delay-*"):
        if not wanted.pop(cgroup.name, None):
            cgroups.kill(cgroup)
    for name, port in wanted.items():
        cgroup = cgroups.make(f"{prefix}/{name}")
        line = subprocess.Popen(
            ["ip", "netns", "exec", hub, sys.executable, "-B", "-m", __name__, port],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            cwd=host.REPO,
            preexec_fn=functools.partial(cgroups.enter, cgroup),
        )
        if error := line.communicate()[0]:
            cgroups.kill(cgroup)
            raise LabError(f"no delay on {port}: {error.splitlines()[-1]}; lab/lab heal takes it back")


def forward_frames(tap: int, cable: socket.socket, port: str) -> None:
    held: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        wait_s = max(0, held[0][0] - time.monotonic()) if held else None
        if select.select([tap], [], [], wait_s)[0]:
            frame = os.read(tap, 65536)
            with contextlib.suppress(OSError, ValueError):  # the cable is being laid anew
                round_trip_ms = int(Path("/sys/class/net", port, "ifalias").read_bytes())
                held.append((time.monotonic() + round_trip_ms / 2000, frame))
        while held and held[0][0] <= time.monotonic():
            with contextlib.suppress(OSError):  # the cable is cut, or another fault drops the frame
                cable.sendto(held.popleft()[1], (port, 0))


def main(port: str) -> None:
    """Make the device, and go on in the background."""
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name_tap(port).encode(), IFF_TAP_NO_PI))
    subprocess.run(["ip", "link", "set", name_tap(port), "mtu", "9000", "up"], check=True)
    cable = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    cable.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, MARK)
    if not os.fork():
        os.closerange(1, 3)
        forward_frames(tap, cable, port)


if __name__ == "__main__":
    main(*sys.argv[1:])
