"""The check that ends a step on this node once its carrier has failed (``cluster/networks/carrier.py``)."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable, Iterator, Mapping

from pve_corosync.cluster import pauses
from pve_corosync.cluster.networks import blame
from pve_corosync.cluster.networks.carrier import CHECK_AFTER_S, CHECK_EVERY_S, is_cut_off
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.step_outcome import CARRIER_FAILED
from pve_corosync.node import daemon, files, ping, subprocesses, timed_write, trial, write_guard
from pve_corosync.tools import corosync


class CarrierFailed(files.Failed):
    """A step hangs because its packets do not get through."""

    code = CARRIER_FAILED

    def __init__(self, seconds: float) -> None:
        super().__init__(f"given up after {seconds:.0f} s: Corosync's packets do not reach all nodes")


@contextlib.contextmanager
def watching_carrier(name: str, carrier: Mapping[str, str]) -> Iterator[None]:
    """End the commands of a block if the carrier fails, or a guard stops the run.

    :param name: this node. :param carrier: ``{node: address}``; empty if the step has none.
    """
    if name not in carrier:
        with subprocesses.interruptible(write_guard.check_run):
            yield
        return
    began = time.monotonic()
    due = began + CHECK_AFTER_S

    def check() -> None:
        nonlocal due
        write_guard.check_run()
        if time.monotonic() < due:
            return
        with subprocesses.interruptible(write_guard.check_run):  # or its commands would call it again
            if _has_carrier_failed(name, carrier, retransmits):
                raise CarrierFailed(time.monotonic() - began)
        due = time.monotonic() + CHECK_EVERY_S

    with timed_write.sample_retransmits() as retransmits, subprocesses.interruptible(check):
        yield


def _has_carrier_failed(name: str, carrier: Mapping[str, str], retransmits: Iterable[int]) -> bool:
    node = trial.add_bursts(trial.query_daemon(), name, carrier)
    if is_cut_off(node, carrier):  # or a firewall drops the echoes
        addresses = daemon.parse_output(corosync.ip_addresses, daemon.query("addresses")["addresses"])
        node = node.with_facts(pings=ping.ping_all(Node(name, {"addresses": addresses}), [dict(carrier)]))
    loses_packets = trial.are_echoes_lost(node, name, carrier)
    evidence = blame.Evidence(
        loses_packets=loses_packets,
        has_link_failed=is_cut_off(node, carrier),
        # beside sound echoes, the retransmits are those of a network that the step has moved to
        is_resending=loses_packets is None and blame.is_resending(retransmits),
        has_paused=pauses.has_just_paused(node),
    )
    return blame.find_culprit(evidence) is blame.Culprit.NETWORK
