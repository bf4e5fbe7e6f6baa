"""The check that ends a step on this node once its carrier has failed (``cluster/networks/carrier.py``)."""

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

#: ``[run, number]`` of the last step that a master has given up.
GIVEN_UP = f"{files.RUN_DIR}/given-up.json"


class CarrierFailed(files.Failed):
    """A step hangs because its packets do not get through."""

    code = CARRIER_FAILED

    def __init__(self, seconds: float) -> None:
        super().__init__(f"given up after {seconds:.0f} s: Corosync's packets do not reach all nodes")


def give_up_step(txn: str, number: int) -> None:
    """Have a step end at its next check, because its network has failed elsewhere."""
    files.write_json(files.path(GIVEN_UP), [txn, number])


@contextlib.contextmanager
def watching_carrier(name: str, carrier: Mapping[str, str], txn: str = "", number: int = 0) -> Iterator[None]:
    """End the commands of a block if the carrier fails, the master gives up, or a guard stops the run.

    :param name: this node. :param carrier: ``{node: address}``; empty if the step has none.
    :param txn, number: the run and its step.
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
        with subprocesses.interruptible(check_run):  # or its commands would call it again
            last = _probe_carrier(name, carrier)
            if has_failed([*(row for row in samples if row.at < last.at), last], carrier):
                raise CarrierFailed(time.monotonic() - began)
        due = time.monotonic() + CHECK_EVERY_S

    with sampler.sampling() as samples, subprocesses.interruptible(check):
        yield


def _probe_carrier(name: str, carrier: Mapping[str, str]) -> Sample:
    sample = sampler.add_bursts(sampler.take_sample(), name, carrier)
    if not is_cut_off(sample.node, carrier):  # or a firewall drops the echoes
        return sample
    addresses = daemon.parse_output(corosync.ip_addresses, daemon.query("addresses")["addresses"])
    pings = ping.ping_all(Node(name, {"addresses": addresses}), [dict(carrier)])
    return sample._replace(node=sample.node.with_facts(pings=pings))
