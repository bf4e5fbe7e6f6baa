"""The consoles move their names under the cluster's lock, so that no other change comes between."""

from pve_corosync.node import etc_pve_client


def test_each_console_holds_the_lock_of_the_cluster_while_it_publishes_its_address(plain_world, monkeypatch):
    world = plain_world(dead={"vrack"})
    world.has_master = False
    holders = []
    held = {}
    enter, leave = etc_pve_client.Lock.__enter__, etc_pve_client.Lock.__exit__
    publish = world.nodes.pve_node_publish_address

    def record_locks(name, **options):
        held[name] = len(holders)
        return publish(name, **options)

    monkeypatch.setattr(etc_pve_client.Lock, "__enter__", lambda lock: holders.append(lock) or enter(lock))
    monkeypatch.setattr(etc_pve_client.Lock, "__exit__", lambda *args: holders.pop() and leave(*args))
    world.nodes.pve_node_publish_address = record_locks
    assert world.follow(world.ask_status("pve1")["command"])["retcode"] == 0
    assert held == {"pve1": 1, "pve2": 1} and not holders
