"""Aborting a step on this node if its *carrier* fails: the network on which Corosync sends meanwhile.

``cluster/networks/carrier.py`` decides whether the carrier has failed.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping

from pve_corosync.cluster.networks.carrier import CHECK_AFTER_S, CHECK_EVERY_S, has_failed, is_cut_off
from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.step_outcome import CARRIER_FAILED
from pve_corosync.node import daemon, files, ping, sampler, subprocesses, write_guard
from pve_corosync.tools import corosync

#: the file with ``[run ID, step number]`` of the last step that the master has aborted.
GIVEN_UP = f"{files.RUN_DIR}/given-up.json"


class CarrierFailed(files.Failed):
    """A step was aborted, because Corosync's packets do not reach all nodes."""

    code = CARRIER_FAILED

    def __init__(self, seconds: float) -> None:
        super().__init__(f"given up after {seconds:.0f} s: Corosync's packets do not reach all nodes")


def give_up_step(txn: str, number: int) -> None:
    """Make a running step abort at its next check, because the master has found that its network failed."""
    files.write_json(files.path(GIVEN_UP), [txn, number])


@contextlib.contextmanager
def watching_carrier(name: str, carrier: Mapping[str, str], txn: str = "", number: int = 0) -> Iterator[None]:
    """Abort the commands inside the ``with`` block as soon as the step cannot succeed.

    That is the case if the carrier network fails, the master aborts the step, or the write guard stops the
    run.

    :param name: This node's name.
    :param carrier: ``{node: address}`` of the network on which Corosync sends during the step. If it is
        empty, no network is checked.
    :param txn: The ID of the run.
    :param number: The number of the step.
    """
    began = time.monotonic()

    def check_run() -> None:
        write_guard.check_run()
        if files.read_json(files.path(GIVEN_UP)) == [txn, number]:
            raise CarrierFailed(time.monotonic() - began)

    if name not in carrier:
        with subprocesses.interruptible(check_run):
            yield
        return
    due = began + CHECK_AFTER_S

    def check() -> None:
        nonlocal due
        check_run()
        if time.monotonic() < due:
            return
        # Every wait for a subprocess polls check(). While _probe_carrier() tests the network, poll only
        # check_run(), which tests no network. Otherwise its subprocesses would call check() recursively.
        with subprocesses.interruptible(check_run):
            last = _probe_carrier(name, carrier)
            if has_failed([*(row for row in samples if row.at < last.at), last], carrier):
                raise CarrierFailed(time.monotonic() - began)
        due = time.monotonic() + CHECK_EVERY_S

    with sampler.sampling() as samples, subprocesses.interruptible(check):
        yield


def _probe_carrier(name: str, carrier: Mapping[str, str]) -> Sample:
    sample = sampler.add_bursts(sampler.take_sample(), name, carrier)
    # If the ICMP echoes show a peer as cut off, also try ``ping.ping_all``, which needs no echoes: a firewall
    # may merely drop them.
    if not is_cut_off(sample.node, carrier):
        return sample
    addresses = daemon.parse_output(corosync.ip_addresses, daemon.query("addresses")["addresses"])
    pings = ping.ping_all(Node(name, {"addresses": addresses}), [dict(carrier)])
    return sample._replace(node=sample.node.with_facts(pings=pings))
