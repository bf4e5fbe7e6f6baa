# ruff: noqa: E501
"""Messages of the states of the module ``corosync``."""

TEXT = """
auto-failback/until | The pillar has failback: auto. Highstate fails back after the planned end.
auto-failback/announced | This is announced work, so failback: auto does not end it. Fail back when the work is done.
auto-failback/given-up | The automatic failback was refused, because SSH failed on {networks:and}. Highstate does not try it again, since each try can earn a ban. When SSH is mended: {salt-run:corosync.failback}
failback/ssh | Note: the last test of SSH and port 8006 on {network} failed {ago} ago. Before you fail back, test it again: {salt-run:corosync.probe {layout}}
auto-failback/due | The pillar has failback: auto, so the next highstate fails back.
auto-failback/soon | The pillar has failback: auto, so the first highstate that finds {networks:and} stable fails back.
auto-failback/after | Highstate fails back once it has seen {networks:and} stable for {time} ({rule}).
auto-failback/counting | Highstate fails back if {networks:and} {networks:stays|stay} stable for {time} more ({rule}).
auto-failback/failback_after | failback_after
auto-failback/healthy_for | watch:healthy_for
auto-failback/relapse | longer, because the network has failed again after a failback
auto-failback/down | {networks:and} {networks:is|are} still down.
auto-failback/unstable | {faults:;}.
auto-failback/unknown | {networks:and} could not be tested between all nodes.
auto-failback/run | Another run is under way.
auto-failback/advice | To keep it from returning to a network that fails again, set failback_after: 600 in the pillar.
auto-failback/done | Failed back to {layout}, because the pillar has failback: auto and the networks are stable.
auto-failback/test | Would fail back to {layout}, because the pillar has failback: auto and the networks are stable.
auto-failback/failed | The automatic failback to {layout} has failed.
auto-failback/refused | The pillar has failback: auto, but the failback is refused: {why:;}
edit/pending | The failover's layout does not match the pillar yet. The next highstate updates it, unless a check refuses that.
edit/waits | The pillar differs from the layout that the cluster had before the failover. The difference depends on {networks:and}, so it waits for the failback.
edit/refused | The failover's layout does not match the pillar, and cannot be updated yet: {why:;}
rebuild-request/unfinished | {node} has joined, but the master has not finished within {seconds:g} s.
rebuild-request/resume | To resume, type on the master:
"""
