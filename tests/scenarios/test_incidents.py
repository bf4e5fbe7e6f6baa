"""Incidents are sequences: the rules of ``tests/support/incidents/rules.py`` hold after every event.

The seeds are fixed, so a failure is a regression; it shows the command that replays it. INCIDENTS is a number
of new sequences, and INCIDENTS_FIRST their first seed. Of these, only one that breaks a grave rule fails.
"""

import hashlib
import os
import warnings

import pytest

from tests.support.incidents.backups import BACKUP_SEEDS
from tests.support.incidents.drawing import FIREWALL_SEEDS, NODE_SEEDS, PROTECTED_SEEDS, draw_sequence
from tests.support.incidents.known_failures import KNOWN_FAILURES
from tests.support.incidents.one_link import ONE_LINK_SEEDS
from tests.support.incidents.player import play, shrink
from tests.support.incidents.power_cuts import POWER_SEEDS
from tests.support.incidents.rules import GRAVE_RULES
from tests.support.incidents.sequence import DESIGNS, Sequence
from tests.support.incidents.transcript import Transcript

CI_SEEDS = {
    *range(6),
    *NODE_SEEDS[:2],
    *POWER_SEEDS[:2],
    *PROTECTED_SEEDS[:7],
    4_000_246,
    *ONE_LINK_SEEDS[:3],
    *BACKUP_SEEDS[:2],
    *FIREWALL_SEEDS[:2],
}
NIGHTLY_SEEDS = {
    *CI_SEEDS,
    *range(150),
    *NODE_SEEDS,
    *POWER_SEEDS[:60],
    *PROTECTED_SEEDS[:60],
    *BACKUP_SEEDS[:40],
    *FIREWALL_SEEDS[:60],
    *ONE_LINK_SEEDS[:3],
}
FIXED_SEEDS = {*range(NODE_SEEDS.stop), *NIGHTLY_SEEDS, *PROTECTED_SEEDS[:500], *FIREWALL_SEEDS[:200]}
FIRST_NEW = int(os.environ.get("INCIDENTS_FIRST", NODE_SEEDS.stop))
NEW_SEEDS = range(FIRST_NEW, FIRST_NEW + int(os.environ.get("INCIDENTS", 0)))
KNOWN_SEEDS = {seed: row.rule for row in KNOWN_FAILURES.values() for seed in row.seeds}

MENDED = {
    "the pillar wants the other layout, and the link with strict pings turns lossy": (
        """home lab, cable as link 1/2/generated: leave_lossy_links is on; operator;
        lan loses 30 % before the first step; the pillar wants degraded; operator"""
    ),
    "the spare network turns lossy between all nodes as a member's console begins": """guide/3/generated:
        the master is cut off; private fails on pve3; public loses 30 % before the first step;
        hasty operator""",
    "the operator awaits the repair of a renamed network": """recommended/2/generated:
        the pillar wants degraded; rename lan; lan fails on pve1""",
    "a node whose minion is silent falls back to a lossy network": """rented/3/old: private loses 30 %;
        operator; public fails between pve1 and pve3; the minion of pve3 stops; operator""",
    "the only link fails, and the spare network turns lossy at one node": """guide/3/generated:
        the watch is armed; public loses 30 % on pve3 before the first step; private fails""",
    "the names' network turns lossy after a failback has been planned": """rented/2/old:
        public fails; operator; public returns; public loses 30 % on pve2 after the plan; failback""",
    "only the writer of a planned step sees that its network has failed": """
        home lab, cable as link 0/2/generated: Proxmox's firewall is on;
        cable drops large packets after the plan; work on cable is announced""",
    "one node's only link loses packets under the watch, and the spare network is down": """guide/3/bare:
        the watch is armed; public fails; private loses 30 % on pve1""",
    "one node falls back to a black hole that the watch has left": """guide/3/generated:
        the watch is armed; private drops large packets; public fails on pve3""",
    "one node's only link loses packets, and the spare network fails its port test": """guide/3/generated:
        public fails; private loses 30 % on pve3; operator""",
    "a console rejoins its node over a lossy network with closed test ports": """minimum/3/generated:
        the pillar is protected; operator; ring0 closes the test ports; ring0 loses 30 % on pve3;
        the master is cut off; lan fails""",
    "the spare network turns lossy at another node than the one that joins": """guide/3/old:
        public loses 10 % on pve3 before the first step; private fails on pve1; operator""",
    "the spare network turns lossy everywhere as the watch reconnects a node": """rented/4/bare:
        the watch is armed; public returns with 30 % loss before the first step; private fails on pve4""",
    "a killed run has removed link 0, and the pillar is edited": """guide/2/generated:
        the pillar wants degraded; operator; public fails; kill after change 1; operator;
        renumber private unapplied; operator""",
    "consoles leave a black hole one by one, beside a limit on echoes": """home lab/3/bare:
        the pillar is protected; operator; cable passes 100 echoes a second;
        lan drops packets above 1450 bytes; the minion of pve2 stops""",
    "the only spare network fails, and no layout names it": """guide/3/bare:
        the watch is armed; public fails""",
    "one node's last link loses packets, and the other link is down": """minimum/3/generated:
        lan fails; ring0 loses 30 % on pve3; operator""",
    "one node's link loses packets, and the other link does so everywhere": """minimum/3/generated:
        lan loses 40 %; ring0 loses 30 % on pve3; operator""",
    "two routed networks are silent, and the first one is down": """
        one link, two spares/3/generated: Proxmox's firewall is on; public is routed; lan is routed;
        public fails; private fails on pve2; the watch checks""",
    "the only link loses packets, and the routed substitute is down": """
        guide/3/bare/routed=public: public fails; private loses 30 %""",
    "a node without quorum keeps a link to one other, and the routed substitute is down": """
        home lab, spare card/3/bare/routed=bulk: bulk fails; lan fails on pve3; operator;
        cable fails on pve2""",
    "both links flap, and the only sound network is in an edit of the pillar": """guide/2/generated:
        the pillar is protected; operator; public flaps; private flaps; renumber private; private fails""",
    "a node quits on its old file while another has yet to boot": """guide/3/old:
        pve3 goes off; private fails; the watch checks;
        the power returns pve1=235 pve2=190 pve3=170 private=135 public=215""",
    "a failover is resumed beside a backup, an hour after the repair": """home lab/3/generated:
        add_ring cable; operator; the pillar wants degraded; operator; cable loses 20 %;
        lan fails after change 1; operator; lan returns; cable returns; the pillar wants nominal;
        an hour passes; a backup begins on pve1""",
    "a lossy link is down toward a member without a minion": """home lab/3/generated:
        add_ring cable; leave_lossy_links is on; operator; lossy links are mostly found down;
        the minion of pve2 stops; lan loses 10 %; operator""",
    "a ring moves while its fallback loses packets to a skipped member": """guide/3/generated:
        the pillar is protected; operator; lossy links are never found down; public loses 30 % on pve1;
        the minion of pve1 stops; renumber private; apply skip=pve1""",
    "the names' network loses heavily behind closed test ports": """recommended, replication apart/3/bare:
        lan closes the test ports; lan loses 40 %""",
    "a node that rolled back alone has two links on a sound network": """home lab, cable as link 0/4/old:
        leave_lossy_links is on; operator; cable fails; Ctrl-C after change 2; operator;
        pve4 loses lan, the network of its minion; operator; hasty operator; the master is cut off; highstate;
        hasty operator; lan returns on pve4""",
    "a second failover is killed when it has changed the priorities": """home lab, cable as link 1/3/old:
        cable drops packets above 1450 bytes; operator; the pillar wants degraded; move_names cable unapplied;
        cable returns; lan loses 10 %; kill after change 1; operator; lan returns""",
    "a rollback without a node stops while a dead link has the priority": """minimum/4/old:
        leave_lossy_links is on; operator; lossy links are never found down; the pillar wants degraded;
        operator; pve1 goes off; lan fails after change 2; ring0 drops packets above 1000 bytes; operator""",
    "a failback moves the names, and restores an unstable network": """recommended, replication apart/2/old:
        move_names ring1 unapplied; operator; cable loses 40 % on pve1; lan fails after change 1; operator;
        failback""",
    "a backup begins while highstate moves the names": """guide/2/generated: the pillar is protected;
        operator; private fails; operator; private returns; the failback is automatic;
        a backup begins on pve1 after change 2; highstate; an hour passes; highstate""",
    "migration leaves a dead network while a node is off": """home lab, cable as link 0/3/generated:
        pve3 goes off; cable fails; the watch checks""",
    "a failback is typed on the protected pillar before the repair": """guide/2/generated:
        the pillar is protected; operator; private fails; operator; failback; expect refused""",
    "the protected pillar returns to nominal before the repair": """minimum/2/generated:
        the pillar is protected; operator; the pillar wants degraded; highstate; ring0 fails;
        the pillar wants nominal; highstate""",
    "the protected pillar wants degraded, and the network fails first": """guide/2/generated:
        the pillar is protected; operator; the pillar wants degraded; private fails; the watch checks;
        expect working""",
    "replication's network fails during announced work, and a node is off": """recommended/3/bare:
        the pillar is protected; operator; work on lan is announced; pve1 goes off; bulk fails on pve3;
        the watch checks; expect working""",
    "a node returns after the watch has moved only the names": """guide/3/generated:
        the pillar is protected; operator; pve3 goes off; private fails; the watch checks; pve3 boots""",
    "the protected pillar has a new ring, and degraded has the links that run": """guide/2/generated:
        the pillar is protected; operator; prepare_ring new unapplied""",
    "a console's substitute fails, and filters hide the fault of the other network": """rented/2/old:
        add_ring public; operator; echoes are filtered; private closes the test ports;
        private drops packets above 1450 bytes; the master is cut off; public fails after change 1;
        operator""",
    "the pillar adopts a failover while filters hide the loss": """home lab, spare card/2/old:
        add_ring cable; operator; echoes are filtered; the pillar wants degraded; highstate;
        cable loses 20 % on pve1; operator; the pillar wants nominal; highstate""",
    "announced work would prefer a link whose loss filters hide": """recommended/3/old:
        echoes are filtered; failover degraded; ring0 loses 10 %; operator; work on bulk is announced;
        expect refused""",
    "a node would rejoin over a lossy fallback": """recommended/3/generated:
        pve1 goes off; leave_lossy_links is on; apply skip=pve1; ring1 loses 40 %; pve1 boots;
        highstate on pve1; operator; expect working""",
    "a skipped node has kept its name on a network that fails": """home lab/3/generated:
        the pillar wants degraded; the pillar skips pve3; operator; lan loses 30 %; failover;
        the pillar skips no node; the watch checks""",
    "a failback without a node keeps the link of a dead substitute": """
        guide, migration network/3/bare/routed=public/uncabled=public: pve1 goes off; add_ring bulk;
        operator; bulk fails; private fails after change 1; hasty operator; operator; private returns;
        operator; bulk returns; failback skip=pve1""",
    "a network fails again in a failback without a node": """guide/3/generated:
        private fails; operator; pve3 goes off; private returns; private fails after change 2;
        failback skip=pve3""",
    "highstate on a node that missed the move of migration": """recommended/3/generated:
        pve3 goes off; bulk fails; operator; pve3 boots; highstate on pve3; expect working""",
    "highstate on a node that missed the move of the names": """rented/3/generated:
        pve1 goes off; public fails; operator; pve1 boots; highstate; expect working""",
    "another network fails after an interrupted failover": """minimum, migration network/2/generated:
        lan fails; Ctrl-C after change 1; operator; lan returns; bulk fails""",
    "the network fails again between /etc/hosts and the restart": """home lab, cable as link 0/2/generated:
        lan fails; operator; lan returns; lan fails after change 2; operator""",
    "the pillar wants degraded before a failover without a node": """home lab/3/generated:
        pve1 goes off; the pillar wants degraded; lan fails""",
    "a failover without a node keeps the links": """home lab, cable as link 0/3/generated:
        pve3 goes off; cable fails; operator""",
    "the watch moves migration while a node is off": """recommended/3/generated:
        pve3 goes off; bulk fails; the watch checks; expect working; pve3 boots; highstate; bulk returns;
        the watch checks; expect restored""",
    "a routed network for migration fails": """minimum, migration network/3/generated/routed=bulk:
        bulk fails; hasty operator; failback; expect refused""",
    "the watch fails back during a backup": """guide/3/generated:
        private fails; the watch checks; private returns; a backup begins on pve2; the watch checks;
        the watch checks; expect restored""",
    "a failback before the repair": """home lab/3/generated:
        cable fails; operator; failback; expect refused""",
    "the failed network is renamed": """rented/2/generated:
        public fails; operator; rename public; highstate; expect working""",
    "one node cannot follow the failover": """rented, private migration/3/generated:
        public fails on pve1; private fails""",
    "the node that can make a majority has an old file": """guide/3/generated:
        pve3 goes off; private fails; operator; public fails on pve2; pve3 boots""",
    "an unused network has no cables": """home lab, spare card/3/generated/uncabled=bulk:
        cable fails; operator; cable returns; operator; expect restored""",
    "a member loses the network of the master": """minimum/3/generated:
        pve2 loses lan, the network of its minion; operator; the master is cut off; expect working""",
    "the console of such a member skips a node that is off": """recommended/3/old:
        pve2 goes off; bulk fails; pve1 loses lan, the network of its minion""",
    "the names must leave a network while such a member lacks another": """recommended/3/generated:
        pve3 loses lan, the network of its minion; operator; bulk fails on pve2""",
    "the pillar wants degraded during another failover": """minimum, migration network/3/old:
        bulk fails; operator; bulk returns; the pillar wants degraded; operator""",
    "the pillar wants degraded, and has an edit of nominal": """recommended/3/old:
        drop_ring ring1 unapplied; the pillar wants degraded; failover; expect settled""",
    "the substitute fails while the pillar wants degraded": """home lab/2/generated:
        the pillar wants degraded; operator; cable fails; operator""",
    "a member without a minion is on a network that loses packets": """home lab/3/bare:
        the minion of pve1 stops; lan loses 30 %; operator""",
    "a skipped member is on a network that loses packets": """home lab, cable as link 1/3/old:
        the pillar skips pve3; lan drops large packets; failover; expect refused; operator""",
    "only the cable of a member without a minion loses packets": """guide/3/generated:
        the minion of pve2 stops; private loses 20 % on pve2; operator""",
    "the nodes that answer have too few votes to move migration": """home lab/4/generated:
        cable fails; pve3 goes off; the minion of pve1 stops; operator""",
    "the consoles mend one cut cable of a mesh": """guide/4/generated:
        the master is cut off; private fails between pve2 and pve3; operator""",
    "the work is over before its failover succeeds": """home lab/2/generated:
        lan fails; cable fails; work on cable is announced""",
    "the substitute loses packets after the repair, without a master": """guide/3/bare:
        private fails; operator; private returns; the master is cut off; public loses 20 %; operator""",
    "a member without a minion stands in the way of a failover": """home lab/3/generated:
        the minion of pve3 stops; lan fails on pve2""",
    "a skipped member stands in the way of a failover": """home lab/4/generated:
        the pillar skips pve4; lan fails on pve2""",
    "the only network is renumbered before any run": "guide/2/bare: pve1 goes off; renumber private",
    "two networks fail together": """guide, migration network/3/generated:
        private fails; bulk fails; failover; expect working""",
    "degraded would not end the outage": """home lab/3/generated: cable fails; failover; expect working""",
    "a console skips the node that is off": """recommended/3/old:
        pve3 goes off; the master is cut off; lan fails""",
    "the links have moved and the names have not": """guide/2/generated:
        private fails; apply degraded; failover; expect settled; expect working""",
    "the watch sees the repair of both links": """recommended/3/generated:
        ring0 fails; the watch checks; ring1 fails; the watch checks; expect working;
        ring0 returns; ring1 returns; the watch checks; expect restored""",
    "a node that missed the failover returns after the repair": """guide/3/generated:
        pve3 goes off; private fails; operator; private returns; pve3 boots; operator; expect restored""",
    "the network of migration fails in the failback": """home lab, cable as link 0/3/bare:
        cable fails; operator; cable returns; cable fails after change 1; operator; operator""",
    "a failback is killed before datacenter.cfg, and its journal is lost": """home lab/2/old:
        cable fails; operator; cable returns; kill after change 1; operator; the master loses its cache""",
    "a killed failover has removed the link that was down": """home lab, cable as link 1/2/old:
        lan fails on pve2; kill after change 2; operator; operator""",
    "the network fails while the names are half moved": """minimum/3/generated:
        lan fails; operator; lan returns; kill after change 1; operator; lan fails""",
    "a killed failover has removed a link": """home lab, cable as link 0/3/generated:
        kill after change 2; failover; cable fails""",
    "a node missed the end of a failover, and its network returns": """home lab/4/bare:
        lan fails; Ctrl-C after change 2; operator; cable fails on pve4; operator; cable returns on pve4""",
    "the pillar has a new link on a network that one node loses": """guide, migration network/3/generated:
        add_ring bulk; bulk fails on pve3""",
    "the substitute fails between two consoles": """home lab, spare card/3/bare:
        the master is cut off; cable fails after change 2; lan fails; hasty operator; pve2 goes off""",
    "the pillar has a new link on an unused network that one node has lost": """guide/4/old:
        public fails on pve1; add_ring public""",
    "the substitute fails when the sides number a link differently": """guide, migration network/4/generated:
        bulk fails after change 2; private fails on pve2; hasty operator""",
    "the network returns after a failover that had nowhere to go": """minimum/3/old:
        remove ring0; hasty operator; lan fails; failover""",
    "a node is cut off while the names of the others are on a network that is down": """
        minimum, migration network/3/bare:
        lan fails on pve2; bulk fails after change 1; hasty operator; ring0 fails on pve3""",
    "the networks change places after one console's step": """home lab, spare card/2/generated/routed=bulk:
        cable fails; operator; the master is cut off; cable returns; lan fails; bulk fails after change 1;
        operator; cable fails; lan returns""",
    "a backup link goes onto a network that only pings show to be down": """guide/3/old:
        private fails on pve2; public fails after change 2; operator; add_ring private; the watch checks;
        private fails after change 2; operator; pve1 goes off; private fails after change 2; operator;
        pve1 boots; highstate on pve1; operator; public returns; hasty operator""",
    "a node has lost every network, and one is routed": """home lab/3/bare/routed=cable:
        cable fails on pve2; lan fails""",
    "one node is cut off, and Proxmox's firewall silences the substitute": """guide/3/bare/routed=public:
        Proxmox's firewall is on; private fails on pve2; the watch checks""",
    "Proxmox's firewall silences the network of a new link": """guide/3/bare/routed=public:
        Proxmox's firewall is on; the pillar is protected""",
    "the error of the last run offers force=": """recommended/4/generated:
        bulk fails on pve4; ring0 fails after change 2; lan fails; hasty operator""",
    "a skipped node has the hosts file of an earlier failover": """home lab/3/generated:
        kill after change 5; failover; the pillar skips pve3; cable loses 30 % on pve2""",
    "the pillar has a new link on a routed network that one node has lost": """guide/4/old/routed=public:
        public fails on pve1; add_ring public""",
    "a console skips a node that keeps links to the others": """home lab, cable as link 1/4/generated:
        cable fails on pve3; operator; the master is cut off; lan fails on pve1""",
    "a console ends a failover that has removed the dead link": """home lab, cable as link 1/3/generated:
        lan fails; Ctrl-C after change 2; operator; the master is cut off""",
    "the only way to a cut-off node loses packets": """guide/3/bare:
        public loses 30 % on pve3; private fails on pve3""",
    "the same without a master": """guide/3/bare:
        public loses 10 % on pve3; the master is cut off; private fails between pve2 and pve3""",
    "two networks connect all nodes only together": """guide, migration network/4/generated:
        bulk fails between pve1 and pve2; operator; public fails; private fails between pve1 and pve4""",
    "a pair's only network is unstable elsewhere": """guide, migration network/3/bare/routed=public:
        private loses 30 % on pve2; operator; private fails between pve2 and pve3; the master is cut off;
        bulk fails between pve1 and pve3""",
    "the others go on without a console that has begun": """rented, private migration/4/old/routed=public:
        the master is cut off; the pillar skips pve1; private fails""",
    "a backup link is unstable toward a silent member": """minimum, migration network/3/bare/routed=bulk:
        bulk loses 30 % on pve2; operator; pve2 goes off; ring0 drops large packets; operator;
        pve3 loses lan, the network of its minion""",
    "a console cannot see the path on which writes still stall": """rented/4/bare:
        work on public is announced; private loses 30 % on pve2; the minion of pve1 stops""",
    "the substitute fails, and the failback would return migration to it": """home lab/3/bare:
        pve2 loses cable, the network of its minion; operator; lan fails; operator; lan returns;
        cable fails""",
    "a console overtakes a run that was broken off": """recommended, replication apart/2/generated:
        lan loses 40 %; operator; lan returns; kill after change 5; operator; ring0 loses 20 %;
        hasty operator; pve2 loses lan, the network of its minion""",
    "the substitute fails after the repair, and a ring is prepared": """guide/2/bare:
        private fails; failover; prepare_ring new unapplied; private returns; public fails; failover;
        expect working""",
    "a member without a minion never got the substitute's link": """guide/3/generated:
        the minion of pve3 stops; private fails; operator; private returns; operator""",
    "a node could rejoin only over a lossy network": """guide, migration network/3/old/uncabled=public:
        bulk fails between pve1 and pve2; private loses 40 %; pve1 goes off; operator; pve1 boots;
        highstate on pve1""",
    "the same behind a firewall": """guide, migration network/3/old/uncabled=public:
        echoes are filtered; bulk fails between pve1 and pve2; private loses 40 %; pve1 goes off; operator;
        pve1 boots; highstate on pve1""",
    "a node rejoins over a network that limits echoes": """guide/3/generated:
        public passes 100 echoes a second; pve3 goes off; private fails; operator; pve3 boots""",
    "echoes to the only other member are limited, and it has no minion": """guide/2/generated:
        private passes 100 echoes a second; the minion of pve2 stops""",
    "a firewall hides the lossy cable of a member without a minion": """guide/3/generated:
        echoes are filtered; the minion of pve2 stops; private loses 20 % on pve2""",
    "a failover ends on a black hole behind a firewall": """rented/2/bare:
        echoes are filtered; private drops large packets; public fails after change 3; hasty operator""",
    "a firewall hides two faults, and the spare has no cables": """
        home lab, spare card/3/generated/uncabled=bulk: echoes are filtered; the pillar wants degraded;
        operator; lan loses 10 %; cable drops packets above 1450 bytes""",
    "echoes show the loss where the test ports are closed": """rented/2/generated:
        public closes the test ports; public fails; operator; public returns; public loses 30 %; failback;
        expect refused""",
    "one network flaps, and the other loses packets": """guide/4/generated:
        add_ring public; operator; lossy links are never found down; public loses 10 %; private flaps;
        the watch checks""",
    "one network is down, and the other drops large packets": """home lab, cable as link 1/3/generated:
        cable has jumbo frames; lan fails; cable drops packets above 1500 bytes; the watch checks""",
    "a repaired link counts its pongs on a network that limits echoes": """rented/2/bare:
        add_ring public; leave_lossy_links is on; operator; private passes 100 echoes a second;
        private closes the test ports; private fails""",
    "an edit of the pillar needs no step during a failover": """recommended/2/generated:
        leave_lossy_links is on; operator; bulk fails; operator; ring1 fails;
        the last command is repeated; leave_lossy_links is off""",
    "the names follow a failover whose old network was renumbered": """rented, private migration/3/old:
        add_ring public; operator; public fails on pve3; operator; pve3 goes off; renumber public;
        the master is cut off; public returns on pve3; private fails; operator""",
    "the request for the lock hangs on a console": """rented, private migration/2/generated:
        add_ring public; operator; echoes are filtered; pve1 loses public, the network of its minion;
        operator; public drops large packets; private fails; public returns on pve1;
        the last command is repeated""",
    "links count their pongs from the same repair": """guide/4/generated:
        add_ring public; leave_lossy_links is on; operator; public fails on pve2; private fails;
        failover skip=pve2; public fails; private returns; highstate on pve2""",
    "the timers keep a lossy link out, and no echo shows it": """home lab, cable as link 1/3/bare:
        leave_lossy_links is on; operator; echoes are filtered; lan loses 40 % on pve3;
        leave_lossy_links is off; apply""",
    "work is announced on the fallback of such a link": """home lab, cable as link 1/3/bare:
        leave_lossy_links is on; operator; echoes are filtered; lan loses 40 % on pve3;
        work on cable is announced""",
    "only a lossy network still reaches a node": """guide/3/old:
        add_ring public; leave_lossy_links is on; operator; private loses 40 %; public fails on pve3""",
    "both networks lose packets toward a node without quorum": """guide/4/old:
        add_ring public; leave_lossy_links is on; operator; private loses 40 %; public loses 20 % on pve4;
        public fails between pve1 and pve4""",
    "all disks are slow, and filters hide the network's quality": """home lab/3/generated:
        lan passes 10 echoes a second; lan closes the test ports; all disks are slow; operator;
        the nodes recover""",
    "a node without quorum has a bad cable on its last network": """home lab, cable as link 0/3/bare:
        leave_lossy_links is on; operator; cable loses 10 % on pve2; lan fails""",
    "a link connects by itself, and drops large packets": """home lab, cable as link 0/2/bare:
        leave_lossy_links is on; operator; pve2 goes off; cable drops packets above 1450 bytes;
        pve2 boots; highstate on pve2""",
    "the watch meets one of two nodes, and the other is skipped": """guide/2/generated:
        pve1 goes off; the pillar skips pve1; the watch checks""",
    "a stopped node reaches only one of two members": """home lab, cable as link 1/3/generated:
        leave_lossy_links is on; operator; pve2 goes off; cable fails; operator; the master is cut off;
        lan fails between pve2 and pve3; pve2 boots""",
    "a failback to a lossy network for replication, while a link is down": """
        recommended, replication apart/2/generated:
        cable loses 30 % on pve2; operator; ring0 fails; failback""",
    "a layout gives a lossy link that is kept out another number": """minimum/3/old:
        leave_lossy_links is on; operator; ring0 loses 30 %; failover""",
    "a highstate moves migration while the names of the others are down": """minimum, migration network/3/old:
        Ctrl-C after change 1; bulk fails on pve1; lan fails; hasty operator; highstate""",
    "heavy loss behind closed test ports shows in the log": """home lab, cable as link 0/3/bare:
        lan closes the test ports; lossy links are never found down; lan loses 40 % on pve3;
        the watch checks""",
    "a daemon pauses in a failback, and a filter limits echoes": """minimum/2/old:
        leave_lossy_links is on; operator; lan passes 100 echoes a second; lan fails; operator;
        lan returns; Corosync keeps pausing on pve1 after call 10; failback; the nodes recover""",
    "the watch drops a failover for which it had skipped a node": """minimum/3/generated:
        ring0 passes 10 echoes a second; ring0 closes the test ports; pve2 goes off; ring0 loses 10 %;
        Ctrl-C after change 1; the watch checks""",
    "the fallback fails in a step, and the rollback is refused": """recommended/3/old:
        the pillar is protected; operator; echoes are filtered on ring0; lossy links are mostly found down;
        pve2 goes off; ring0 fails between pve1 and pve3; ring0 drops packets above 1000 bytes; pve2 boots;
        ring1 fails after change 3; hasty operator""",
    "the network fails again in a failback from an edited degraded": """guide/3/bare:
        the pillar is protected; the pillar wants degraded; highstate; the pillar wants nominal;
        renumber public unapplied; private fails after change 5; failback""",
    "migration's network fails beside an edit, and another layout has the running links": """home lab/3/bare:
        the pillar is protected; operator; drop_ring cable unapplied; cable fails; the watch checks""",
    "the names' network fails beside an edit that drops the backup link": """guide/2/generated:
        the pillar is protected; operator; drop_ring public unapplied; private fails; the watch checks""",
    "the names' network fails beside an edit that moves the names": """guide/2/generated:
        the pillar is protected; operator; move_names public unapplied; private fails; the watch checks""",
    "the names' network drops large packets beside an edit that moves the names": """minimum/3/old:
        the pillar is protected; operator; move_names ring0 unapplied; lan drops packets above 1000 bytes;
        the watch checks""",
    "one pair has lost a network, and the only other one stalls all writes": """minimum/3/generated:
        lan fails between pve2 and pve3; ring0 loses 30 %; operator""",
    "a pair's last link turns lossy as a run is about to remove its strict pings": """home lab/4/bare:
        add_ring cable; leave_lossy_links is on; operator; cable fails between pve2 and pve3;
        lan loses 30 % after the plan; hasty operator""",
    "the traffic passes over a network that turns lossy, and the run is interrupted": """
        rented/4/generated/routed=public: add_ring public; leave_lossy_links is on; operator; remove private;
        public loses 10 % on pve1 after the plan; renumber public; Ctrl-C after change 2; failback""",
    "a console's step loses its network, and no test shows the stall": """rented/4/bare:
        echoes are filtered; private fails; operator; the master is cut off; private returns;
        public drops large packets before the first step; hasty operator""",
}


def choose_marks(seed):
    """Return the marks that assign a seed to CI, the nightly or the weekly run."""
    if seed in CI_SEEDS:
        return []
    if seed in NIGHTLY_SEEDS or seed in NEW_SEEDS:
        return [pytest.mark.nightly]
    return [pytest.mark.nightly, pytest.mark.weekly]


def fail_with_shortest(sequence, broken):
    """Fail with the shortest form of a sequence that breaks a rule."""
    sequence, broken = shrink(sequence, broken)
    transcript = Transcript()
    play(sequence, transcript.log)
    replay = f"python -m tests.support.incidents --screens '{sequence}'"
    pytest.fail(f"{transcript}\n\n{broken}\n\n{replay}", pytrace=False)


@pytest.mark.slow
@pytest.mark.parametrize("name", MENDED)
def test_a_fixed_incident_keeps_every_rule(name):
    sequence = Sequence.parse(MENDED[name])
    if broken := play(sequence):
        fail_with_shortest(sequence, broken)


@pytest.mark.slow
@pytest.mark.parametrize("name", KNOWN_FAILURES)
def test_a_known_failure_is_unchanged_and_harmless_or_needs_three_faults(name):
    known = KNOWN_FAILURES[name]
    sequence = Sequence.parse(known.sequence)
    assert known.rule not in GRAVE_RULES or len({*known.faults} & {*sequence.events}) >= 3
    assert str(play(sequence)) == known.broken


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [pytest.param(seed, marks=choose_marks(seed)) for seed in sorted({*FIXED_SEEDS, *NEW_SEEDS})]
)
def test_a_drawn_incident_keeps_every_rule(seed):
    sequence = draw_sequence(seed)
    broken = play(sequence)
    if seed in KNOWN_SEEDS:
        assert (broken and broken.rule) == KNOWN_SEEDS[seed], f"known_failures.py is outdated: {broken}"
    elif broken and (seed in FIXED_SEEDS or broken.rule in GRAVE_RULES):
        fail_with_shortest(sequence, broken)
    elif broken:
        warnings.warn(f"seed {seed}, '{sequence}': {broken}", stacklevel=1)


def test_half_of_the_new_seeds_draw_the_protected_pillar_and_no_earlier_one_does():
    def count_protected(first):
        sequences = map(draw_sequence, range(first, first + 20))
        return sum("the pillar is protected" in sequence.events for sequence in sequences)

    assert [count_protected(first) for first in (0, NODE_SEEDS.start, 1_000_000)] == [0, 0, 0]
    assert [count_protected(first) for first in (NODE_SEEDS.stop, 202_701_020_000)] == [10, 10]


def test_a_third_of_the_new_seeds_draw_proxmoxs_firewall_and_no_earlier_one_does():
    def count_firewalls(first):
        sequences = map(draw_sequence, range(first, first + 30))
        return sum("Proxmox's firewall is on" in sequence.events for sequence in sequences)

    earlier = 0, NODE_SEEDS.start, 1_000_000, 2_000_000, POWER_SEEDS[0], PROTECTED_SEEDS[0], BACKUP_SEEDS[0]
    assert {count_firewalls(first) for first in earlier} == {0}
    assert [count_firewalls(first) for first in (NODE_SEEDS.stop, 202_701_020_000)] == [10, 10]
    assert count_firewalls(FIREWALL_SEEDS.start) == 30


@pytest.mark.slow
@pytest.mark.nightly
@pytest.mark.parametrize(
    ("percent", "constant", "rule"),
    [(10, "watch.mail_topics.HOUR_S", "mail"), (40, "cluster.networks.load.HEAVY_LOSS", "watch")],
)
def test_a_backup_excuses_neither_heavy_loss_nor_a_missing_mail(monkeypatch, percent, constant, rule):
    events = f"a backup begins on pve1; lan loses {percent} % on pve2; the watch checks"
    sequence = Sequence.parse(f"recommended/2/generated: {events}")
    assert not play(sequence)
    monkeypatch.setattr(f"pve_corosync.{constant}", 10**6)
    assert play(sequence).rule == rule


def test_a_quarter_of_the_new_seeds_begin_with_a_fault_of_the_only_link():
    def begins_so(sequence):
        link, *others = DESIGNS[sequence.design].links
        start = sequence.events[: [*sequence.events, "operator"].index("operator")]
        return (
            not others
            and start[-1:]
            and start[-1].startswith((f"{link} fails", f"{link} loses", f"{link} drops"))
        )

    for first in (NODE_SEEDS.stop, 202_701_020_000):
        sequences = [*filter(begins_so, map(draw_sequence, range(first, first + 200)))]
        armed = sum("the watch is armed" in sequence.events for sequence in sequences)
        assert 15 <= armed <= len(sequences) - 15 and len(sequences) >= 50
    assert all(begins_so(draw_sequence(seed)) for seed in ONE_LINK_SEEDS[:50])


@pytest.mark.parametrize("moment", ["after the plan", "before the first step"])
def test_new_seeds_draw_faults_between_the_facts_of_a_run_and_its_first_step(moment):
    sequences = map(draw_sequence, range(202_701_020_000, 202_701_020_100))
    assert sum(moment in str(sequence) for sequence in sequences) >= 15


def test_the_fixed_seeds_keep_their_meaning():
    """A new kind of event belongs into the new seeds, or into a range of its own."""
    firsts = 0, NODE_SEEDS.start, *(millions * 10**6 for millions in (1, 2, 3, 4, 7, 8))
    text = "\n".join(str(draw_sequence(first + number)) for first in firsts for number in range(100))
    assert hashlib.sha256(text.encode()).hexdigest()[:12] == "162524599d52"


LOSSY_MINORITY = "guide/3/bare: public fails; private loses 30 % on pve1; operator"
#: ``{name: (a sound incident, an attribute of the product, its faulty value, what the judge then says)}``
DEFECTS = {
    "a hopeless step is not given up": (
        "guide/3/generated: private fails; private returns with 30 % loss before the first step; operator",
        "run.step_monitor.StepMonitor.check_step",
        lambda *_args: None,
        "time: writes returned only after",
    ),
    "the watch waits too long": (
        "guide/2/generated: the watch is armed; private fails",
        "watch.suspicion.SECOND_LOOK_S",
        42,
        "time: writes returned only after",
    ),
    "a node that stalls the majority does not step back": (
        "guide/3/generated: private fails on pve3; public loses 30 % on pve3 before the first step; failover",
        "cluster.majority.find_majority",
        lambda _cluster: [],
        "no harm: writes now stall on pve1, pve2",
    ),
    "it steps back too late": (
        "guide/3/generated: private fails on pve3; public loses 30 % on pve3 before the first step; failover",
        "run.step_back.STALL_S",
        40,
        "no harm: writes were made to stall for",
    ),
    "status does not offer to stop the minority": (
        LOSSY_MINORITY,
        "diagnosis.outage.find_stalling_minority",
        lambda *_args: [],
        "time: the operator has left writes stopped",
    ),
    "a node with a sound path is stopped": (
        LOSSY_MINORITY,
        "diagnosis.outage.find_stalling_minority",
        lambda *_args: ["pve2"],
        "no harm: pve2 lost quorum",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", DEFECTS)
def test_the_judges_of_time_and_harm_see_a_defect(monkeypatch, name):
    text, attribute, value, broken = DEFECTS[name]
    assert not play(Sequence.parse(text))
    monkeypatch.setattr(f"pve_corosync.{attribute}", value)
    assert str(play(Sequence.parse(text))).startswith(broken)


def test_a_sequence_is_read_as_it_is_written():
    for sequence in map(draw_sequence, [*range(50), *ONE_LINK_SEEDS[:50]]):
        assert Sequence.parse(str(sequence)) == sequence
