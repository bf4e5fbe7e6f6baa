"""The consoles restart pve-cluster one at a time: two at once would leave no node to write."""

from pve_corosync.node import etc_pve_client


def test_each_console_holds_the_lock_of_the_cluster_while_it_restarts_pve_cluster(plain_world, monkeypatch):
    world = plain_world(dead={"vrack"})
    world.has_master = False
    holders = []
    restarts = {}
    enter, leave = etc_pve_client.Lock.__enter__, etc_pve_client.Lock.__exit__
    restart = world.nodes.pve_node_restart_pve_cluster

    def record_restart(name, **options):
        restarts[name] = len(holders)
        return restart(name, **options)

    monkeypatch.setattr(etc_pve_client.Lock, "__enter__", lambda lock: holders.append(lock) or enter(lock))
    monkeypatch.setattr(etc_pve_client.Lock, "__exit__", lambda *args: holders.pop() and leave(*args))
    world.nodes.pve_node_restart_pve_cluster = record_restart
    assert world.follow(world.ask_status("pve1")["command"])["retcode"] == 0
    assert restarts == {"pve1": 1, "pve2": 1} and not holders
