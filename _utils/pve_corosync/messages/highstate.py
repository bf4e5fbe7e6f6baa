# ruff: noqa: E501
"""Messages of the state ``corosync.ring_layout``."""

TEXT = """
auto-failback/until | The pillar has failback: auto. The first highstate after the planned end fails back.
auto-failback/down | The pillar has failback: auto, but {network} is still down. A later highstate fails back.
auto-failback/unstable | The pillar has failback: auto, but {fault}. A later highstate fails back.
auto-failback/unknown | The pillar has failback: auto, but {network} could not be tested between all nodes. A later highstate fails back.
auto-failback/healthy_for | The pillar has failback: auto. The watch has failed over, so the links must stay up for {time} more (watch:healthy_for).
auto-failback/refused | The pillar has failback: auto, but the failback is refused: {why:;}
rebuild-request/unfinished | {node} has joined, but the master has not finished within {seconds:g} s.
rebuild-request/resume | To resume, type on the master:
"""
