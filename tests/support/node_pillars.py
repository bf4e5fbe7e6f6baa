"""A simulated node that gets another pillar than its peers."""

import copy

from pve_corosync.pillar.digest import compute_digest


def override_pillar(world, node, path, value):
    """Give one node of a ``World`` its own value at a path such as ``firewall:ssh``; a refresh keeps it."""
    report_facts, get_minion = world.nodes.report_facts, world._get_minion
    *parents, key = (int(part) if part.isdigit() else part for part in path.split(":"))

    def compile_pillar(name):
        pillar = section = copy.deepcopy(world.pillar)
        if name == node:
            for parent in parents:
                section = section.setdefault(parent, {})
            section[key] = value
        return pillar

    def get_own_minion(name):
        minion = get_minion(name)
        minion.pillar = compile_pillar(name)
        return minion

    world.master_fields["pillar"] = lambda minion: {"corosync": compile_pillar(world.node_of[minion])}
    world.nodes.report_facts = lambda name: (
        report_facts(name) | {"pillar": compute_digest(compile_pillar(name))}
    )
    world.nodes.saltutil_refresh_pillar = lambda name, wait: True
    world._get_minion = get_own_minion
