"""Faults that leave a network half working: lost packets, flapping, delay, a black hole for large packets.

They are nftables rules on the switch's end of each cable, and hit every protocol. No machine can see them,
and every card keeps its carrier.
"""

from __future__ import annotations

from typing import NamedTuple

from lab.delay_line import MARK, name_tap
from lab.shell import LabError

TABLE = "netdev faults"
LOSS, FLAP, SIZE = "loss", "flap", "size"
DELAY = "delay"
CLOCK = "{ type mark; flags dynamic, timeout; size 16; }"


class Fault(NamedTuple):
    """One fault of one cable, as the lab's record stores it."""

    network: str
    machine: str
    kind: str
    values: list[int]  #: the percentage; the seconds down and up; the largest size in bytes; or the ms
    both_ways: bool  #: it also hits what the machine receives; a fault of all cables hits each packet once

    def describe(self) -> str:
        texts = {LOSS: "loses {} %", FLAP: "flaps ({} s down, {} s up)", SIZE: "drops packets above {} bytes"}
        texts[DELAY] = "has a round trip of {} ms"
        return f"{self.network} {texts[self.kind].format(*self.values)}"


def check_range(name: str, value: int, lowest: int, highest: int) -> None:
    if value not in range(lowest, highest + 1):
        raise LabError(f"{name} must be a whole number from {lowest} to {highest}, not {value!r}")


def build_ruleset(faults_by_port: dict[str, list[Fault]]) -> str:
    """Return the input for ``nft -f`` that replaces all faults by these."""
    lines = [f"add table {TABLE}", f"delete table {TABLE}"]
    if faults_by_port:
        lines.append(f"add table {TABLE}")
    for port, faults in faults_by_port.items():
        for hook in ("ingress", "egress"):
            chain = f"{TABLE} {hook}-{port}"
            lines.append(f'add chain {chain} {{ type filter hook {hook} device "{port}" priority 0; }}')
        for fault in faults:
            if fault.kind == DELAY:  # as the first rule, so that the others see each frame once
                divert = f'meta mark != {MARK} fwd to "{name_tap(port)}"'
                lines.append(f"insert rule {TABLE} egress-{port} {divert}")
                continue
            if fault.kind == FLAP:
                lines += [f"add set {TABLE} {fault.network}-{name} {CLOCK}" for name in ("period", "down")]
            for hook in ("ingress", "egress") if fault.both_ways else ("ingress",):
                lines += [f"add rule {TABLE} {hook}-{port} {rule}" for rule in _list_rules(fault)]
    return "".join(f"{line}\n" for line in lines)


def _list_rules(fault: Fault) -> list[str]:
    if fault.kind == LOSS:
        return [f"numgen random mod 100 <= {fault.values[0] - 1} drop"]
    if fault.kind == SIZE:
        return [f"meta length gt {fault.values[0]} drop"]
    # Two expiring set elements are the clock: the first packet after a period begins the next one.
    down_s, up_s = fault.values
    period, down = f"@{fault.network}-period", f"@{fault.network}-down"
    begin = (
        f"add {period} {{ meta mark timeout {down_s + up_s}s }} add {down} {{ meta mark timeout {down_s}s }}"
    )
    return [f"meta mark != {period} {begin}", f"meta mark {down} drop"]
