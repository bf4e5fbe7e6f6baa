"""The incidents that are known to go wrong, each in its shortest form.

Only one that needs three independent faults may break a grave rule.
``test_incidents.py`` fails if one of them ends in another way. Move a mended one to ``MENDED`` there.
"""

import dataclasses


@dataclasses.dataclass(frozen=True)
class KnownFailure:
    sequence: str
    broken: str  #: the rule, and what the judge says
    cause: str
    seeds: tuple[int, ...] = ()  #: the seeds that break this rule for the same cause
    faults: tuple[str, ...] = ()  #: for a grave rule, the independent ones among its events

    @property
    def rule(self):
        return self.broken.partition(":")[0]


KNOWN_FAILURES = {
    "a failover is typed on an edited degraded, while nothing is down": KnownFailure(
        """guide/2/generated: the pillar wants degraded; failover; drop_backup private unapplied; failover;
        expect a link on private""",
        "restraint: the link on private is gone",
        "While nothing is down, the command means the layout degraded as the pillar has it now.",
    ),
    "consoles must return to the less unstable of two networks": KnownFailure(
        """guide/2/generated: private loses 10 %; operator; the master is cut off; public drops large packets;
        operator""",
        "progress: salt-call --local corosync.failback was named, and is refused: absent-cut",
        "Status tries the plan for all nodes. A console plans alone, and may not renumber its last link.",
    ),
    "one pair has lost a network, and the only other one is unstable": KnownFailure(
        """home lab, cable as link 0/3/generated: cable has jumbo frames;
        cable drops packets above 1500 bytes; operator; lan fails between pve2 and pve3""",
        "traffic: hosts file of pve2-pve3 is on lan, which is down, though cable works",
        "Names and migration move for all nodes or for none, and the move would harm the other pairs.",
        seeds=(8, 9_000_032),
    ),
    "a node has missed a renumbering, and its old network fails": KnownFailure(
        """guide/3/generated: add_ring public; operator; renumber private; the minion of pve3 stops;
        highstate on pve1; highstate on pve2; the minion of pve3 starts; private fails; the watch checks""",
        "watch: it did not end this: traffic: names of pve1-pve3 is on private, which is down, "
        "though public works",
        "The pillar no longer has that network. The watch warns that it cannot test it, and applies no edit.",
    ),
    "a failover is repeated by a name whose network was renumbered, and interrupted": KnownFailure(
        """recommended/2/old: ring1 fails; ring0 fails; operator; renumber ring0 unapplied; ring0 returns;
        Ctrl-C after change 2; the last command is repeated""",
        "progress: salt-run corosync.failover avoid-ring0+ring1-via-lan has just changed nothing, "
        "and is named again",
        "The name has a new meaning, and the checklist expects other links than the run leaves.",
        seeds=(243,),
    ),
    "both links flap, a node is off, and the only sound network is in an edit of the pillar": KnownFailure(
        """guide/3/generated: the pillar is protected; operator; public flaps; private flaps;
        renumber private; private fails; pve3 goes off""",
        "stability: Corosync sends on public, which flaps, though private2 is sound",
        "If all links to a node keep failing, that node is blamed, and no network is left for it.",
        seeds=(4_000_027,),
    ),
    "migration's network is down, and the last link flaps": KnownFailure(
        """home lab, cable as link 0/2/generated: the pillar is protected; operator; lan flaps;
        cable fails""",
        "traffic: migration of pve1-pve2 is on cable, which is down, though lan works",
        "While Corosync sends on an unstable network, a move could hang. Status names both faults.",
        seeds=(4_000_049,),
    ),
    "migration's network fails while one of four nodes is off and another is skipped": KnownFailure(
        """minimum, migration network/4/old: the pillar skips pve3; pve2 goes off;
        bulk fails between pve1 and pve4""",
        "traffic: migration of pve1-pve4 is on bulk, which is down, though ring0 works",
        "A failover would have to skip half of the votes. Status names the repair.",
        seeds=(4_000_391,),
    ),
    "one of two nodes is skipped, and a firewall hides the loss between them": KnownFailure(
        "minimum/2/bare: echoes are filtered; the pillar skips pve1; ring0 loses 10 %",
        "stability: writes stall on pve2, though lan is sound",
        "A skipped node joins no exchange, and one node's hanging write may be its disk. Status reports it.",
        seeds=(320,),
    ),
    "a failover is typed on the console of a skipped node": KnownFailure(
        """home lab, cable as link 0/2/generated: lan loses 20 %; the pillar skips pve2;
        the master is cut off""",
        "progress: salt-call --local corosync.failover avoid-lan-via-cable has just changed "
        "nothing, and is named again",
        "The other node does not move its names: without the skipped one it counts too few votes.",
        seeds=(524, 4_000_287),
    ),
    "the watch fails over to the less unstable of two networks": KnownFailure(
        "minimum/3/bare: lan loses 10 %; ring0 drops large packets; the watch checks",
        "watch: after its run had stopped for an outage, it checked 2 times",
        "No simulated reload gets through that loss. The fault is the same, so the next try waits 10 s.",
        seeds=(223, 349, 7_000_016),
    ),
    "jumbo frames get lost, and the only other link is down for its loss": KnownFailure(
        """home lab, cable as link 1/2/generated: lan has jumbo frames; cable loses 40 %; operator;
        lan drops packets above 1500 bytes; operator""",
        "progress: salt-run corosync.failover avoid-lan-via-cable has just changed nothing, "
        "and is named again",
        "Writes hang on both networks, and no simulated reload gets through that loss.",
    ),
    "a node boots after a failover, and neither of the links can take it back": KnownFailure(
        """guide, migration network/3/old: bulk fails between pve1 and pve2; private loses 40 %;
        pve1 goes off; operator; pve1 boots""",
        "quorum: none on pve1, though public connects all",
        "The others have quorum, and status names the repair. It does not skip a node that answers.",
    ),
    "the last network fails in the first step of a failover beside a skipped member": KnownFailure(
        """home lab/3/generated: the pillar is protected; operator; the pillar skips pve3; lan fails;
        cable fails after change 1; operator""",
        "truth: nominal is called active, and the daemons prefer cable",
        "The failed step leaves no record, so its priorities look like a pillar edit. The verdict is right.",
        faults=("the pillar skips pve3", "lan fails", "cable fails after change 1"),
    ),
    "a console must move the names, and Proxmox's firewall admits SSH only on their network": KnownFailure(
        "minimum/2/bare: Proxmox's firewall is on; lan fails; the master is cut off",
        "progress: salt-call --local corosync.failover avoid-lan-via-ring0 was named, "
        "and is refused: node-silent",
        "Without this project's firewall rules, no console reaches its peers. Quorum stays.",
        seeds=(8_000_074, 8_000_116, 8_000_128, 8_000_129),
    ),
    "work is announced beside an edit of the names, while a link is down": KnownFailure(
        """recommended, replication apart/2/generated: move_names cable unapplied; ring0 fails;
        work on lan is announced""",
        "rank: pve1 still prefers the link on ring0, which is down",
        "The failover avoids only the network that it names, and keeps the links. Status names the repair.",
        seeds=(8_000_132,),
    ),
    "a new link drops large packets behind Proxmox's firewall and closed test ports": KnownFailure(
        """guide/2/generated: Proxmox's firewall is on; add_ring public; public closes the test ports;
        public drops packets above 1000 bytes""",
        "progress: salt-run corosync.apply was named, and is refused: network-unstable",
        "No test packet of status passes. Only the run's test on the link's own port shows the fault.",
    ),
    "a killed failover blocks a lossy link, the other one loses packets, and a node goes off": KnownFailure(
        """home lab/3/generated: kill after change 5; failover; cable loses 30 % on pve2; lan loses 10 %;
        pve2 goes off""",
        "stability: writes stall on pve1, though cable is sound",
        "The bad cable has gone with its node. The guards still block that link, as their rollback hangs.",
        seeds=(8_000_192,),
    ),
    "one of two nodes goes off at the end of a check": KnownFailure(
        "home lab, cable as link 0/2/generated: pve1 goes off after call 5; the watch checks",
        "mail: there has been no quorum for 300 s, and root has only []",
        "No beacon reports here, so the watch sees the outage only at its next check, and counts from there.",
    ),
    "a daemon begins to pause beside a network that limits echoes and closes the test ports": KnownFailure(
        """minimum, migration network/2/bare: lan passes 100 echoes a second; lan closes the test ports;
        Corosync keeps pausing on pve1 before the facts; operator""",
        "truth: lan is shown as UNSTABLE on pve1, and has no fault",
        "Corosync logs a pause only at its end, and no UDP test can show that a filter drops the echoes.",
        faults=(
            "lan passes 100 echoes a second",
            "lan closes the test ports",
            "Corosync keeps pausing on pve1 before the facts",
        ),
    ),
    "only one end of a repaired link counts its pongs, behind both filters": KnownFailure(
        """minimum/3/generated: the pillar is protected; operator; ring0 passes 100 echoes a second;
        ring0 closes the test ports; ring0 fails on pve3; lan fails""",
        "truth: ring0 is shown as UNSTABLE on pve3, and has no fault",
        "The simulator keeps both ends down, and the end that does not count then seems to lose its pings. "
        "knet connects each end by its own count (threads_rx.c).",
        faults=(
            "ring0 passes 100 echoes a second",
            "ring0 closes the test ports",
            "ring0 fails on pve3",
            "lan fails",
        ),
    ),
    "writes stall on two networks in use, and both filters hide the lossy one": KnownFailure(
        """minimum/3/generated: ring0 passes 10 echoes a second; ring0 closes the test ports;
        ring0 fails on pve3; ring0 loses 10 %""",
        "truth: lan is shown as UNSTABLE on pve3, and has no fault",
        "No test shows the loss, so every path that Corosync sends on is blamed. The advice is right.",
        faults=(
            "ring0 passes 10 echoes a second",
            "ring0 closes the test ports",
            "ring0 fails on pve3",
            "ring0 loses 10 %",
        ),
    ),
    "only one console has left a network whose fault both filters hide": KnownFailure(
        """rented/4/bare: echoes are filtered; public closes the test ports; public drops large packets;
        private fails; operator; the master is cut off; private returns;
        public drops large packets before the first step; hasty operator""",
        "truth: private is shown as UNSTABLE on pve1, and has no fault",
        "Every path that Corosync sends on is blamed. Only that console's report names the other consoles.",
        faults=("echoes are filtered", "public closes the test ports", "the master is cut off"),
    ),
    "a node has stepped back from a network on which both filters stop every test": KnownFailure(
        """minimum/3/generated: the pillar is protected; operator; ring0 passes 100 echoes a second;
        ring0 closes the test ports; lan fails; ring0 loses 5 % on pve3""",
        "quorum: none on pve3, though ring0 connects all",
        "No test can show the repair, so the node rejoins only by force. Status says so.",
    ),
    "the last link fails during a failover to a layout that was named": KnownFailure(
        "minimum, migration network/2/old: lan fails; ring0 fails after change 1; operator",
        "time: salt-run corosync.failover avoid-lan-via-bulk has left writes stopped, "
        "though bulk is sound between pve1, pve2",
        "A run never leaves a layout that the operator has named. It stops, and names the failover.",
        seeds=(112,),
    ),
    "the only link fails at the end of a move of the names": KnownFailure(
        "rented/4/old: private fails after change 3; renumber public unapplied; operator",
        "time: salt-run corosync.move_primary nominal has left writes stopped, "
        "though public2 is sound between pve1, pve2, pve3",
        "A single phase changes no link. Status names the failover, and an armed watch makes it.",
        seeds=(37,),
    ),
    "the only link fails after a failback has changed the links": KnownFailure(
        "home lab, spare card/3/old: failover; lan fails after change 6; operator",
        "time: salt-run corosync.failback has left writes stopped, though cable is sound between pve1, pve2",
        "The links are final, so nothing rolls back. The run names the failover; an armed watch makes it.",
        seeds=(266, 473),
    ),
    "the network of a failover is removed from the pillar, and fails": KnownFailure(
        """guide, migration network/3/old: private fails; bulk fails; operator; remove public;
        private returns; public fails; the watch checks""",
        "watch: it did not end this: traffic: hosts file of pve1-pve2 is on public, which is down, "
        "though private works",
        "The watch warns, and leaves a network that the pillar lacks. Quorum stays; status names a failover.",
        seeds=(9_000_023,),
    ),
    "status recommends a failback to a network whose loss both filters hide": KnownFailure(
        """home lab/2/generated: Proxmox's firewall is on; lan closes the test ports; lan loses 10 %;
        operator; operator""",
        "progress: salt-run corosync.failback was named, and is refused: network-unstable",
        "No test packet of status passes. The failback's own test shows the loss, and nothing is changed.",
        seeds=(9_000_045,),
    ),
    "a spare network returns after Corosync was stopped on a node with a lossy path": KnownFailure(
        """one link, two spares/3/bare: public fails; private loses 10 % on pve3; lan fails; operator;
        lan returns; operator""",
        "quorum: none on pve3, though lan connects all",
        "The others would have to fail over first, and the node rejoin then. Status names only the repair.",
        seeds=(9_000_036,),
    ),
    "the only link of four nodes fails, and the last spare turns lossy at one after the plan": KnownFailure(
        """one link, two spares/4/generated: the watch is armed; public fails;
        lan loses 30 % on pve3 after the plan; private fails""",
        "time: writes returned only after 42 s",
        "The failover must fail before the watch stops the node. That ends 10 s before HA's limit.",
    ),
    "a failed run has left different files, and only a link with strict ping settings is left": KnownFailure(
        """rented, private migration/3/generated/routed=public: Proxmox's firewall is on;
        the pillar is protected; operator; lossy links are never found down; pve3 goes off; public loses 10 %;
        private returns with 30 % loss before the first step; operator;
        pve1 loses public, the network of its minion; private drops packets above 1450 bytes;
        the master is cut off; operator""",
        "quorum: none on pve1, pve2, though private connects all",
        "The consoles only make their files equal, and keep the settings. No write would pass that network.",
    ),
    "a node with a silent minion has a lossy path, and the spare network is down": KnownFailure(
        "guide/3/generated: public fails; private loses 30 % on pve3; the minion of pve3 stops; operator",
        "progress: salt-call --local corosync.failover has just changed nothing, and is named again",
        "The master names the consoles' failover, which finds no network. Its note has the right stop.",
    ),
    "a network returns while only one of two consoles has failed over": KnownFailure(
        """minimum, migration network/2/generated: pve2 loses lan, the network of its minion;
        lan fails on pve1 before the first step; ring0 fails; the master is cut off; hasty operator;
        lan returns""",
        "truth: bulk is shown as DOWN on pve1, and has no fault",
        "Only pve1 has the new link, which is therefore down. The verdict names the right network.",
        faults=("pve2 loses lan, the network of its minion", "ring0 fails", "the master is cut off"),
    ),
}
