"""What the beacons count of a link that keeps failing."""


def report_flapping(world, reports):
    """Add the beacons' counts to the facts, until the links change."""
    real, version = world.nodes.report_facts, world.sim.daemons["pve1"].version

    def report_facts(name):
        facts = real(name)
        facts["flap_pings"] = reports.get(name, {}) if world.sim.daemons[name].version == version else {}
        for peer, links in facts["flap_pings"].items():
            for number, counts in links.items():
                facts["links"][peer][int(number)]["down_count"] = counts["failures"]
        return facts

    world.nodes.report_facts = report_facts
