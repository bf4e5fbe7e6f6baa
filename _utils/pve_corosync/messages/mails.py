"""The phrases of the subject lines of the watch's mails, and its mails on cluster.fw and the probe."""

TEXT = """
mail-subject/failover | failed over to {target} at {time}
mail-subject/home | failed back to {layout} at {time}
mail-subject/given-up | the watch has given up the move to layout {layout}
mail-subject/failing | the move to layout {layout} keeps failing
mail-subject/because | {move}, because {causes:and}
mail-subject/split-brain | SPLIT BRAIN
mail-subject/quorum | the cluster {quorum}
mail-subject/inquorate | {nodes:and} {nodes:has|have} NO QUORUM
mail-subject/writes | {nodes:and} cannot write to /etc/pve
mail-subject/pauses | Corosync keeps pausing
mail-subject/down | {networks:and} {networks:is|are} down
mail-subject/unstable | {networks:and} {networks:is|are} unstable
mail-subject/repaired | {networks:and} {networks:is|are} up again, and the cluster has not failed back yet
mail-subject/ready | the cluster can fail back
mail-subject/qemu-ended | {cluster}: the watch has ended a leftover QEMU of VM {guests:and}
mail-subject/stopped | {cluster}: Corosync was STOPPED on {nodes:and}, because no node could write
mail-subject/endangered | {cluster}: VM {guests:and} is about to LOSE DATA
mail-subject/firewall | {cluster}: cluster.fw had lost the entries for the moved node names
mail/firewall-restored | The watch has restored the entries that keep SSH and the web interface open to the nodes, and closed to their neighbours.
mail/firewall-lost | The watch could not restore the entries that keep SSH and the web interface open to the nodes, and closed to their neighbours.
mail-subject/probe | {cluster}: the daily probe has found that a failover would not work
mail/probe | The cluster works now, but the daily rehearsal of its failovers has failed.
mail/probe-again | After the repair, test again: {salt-run:corosync.probe cluster={cluster}}
mail/probe-stopped | To earn no ban, the watch probes no more until this has passed after the repair: {salt-run:corosync.probe cluster={cluster}}
mail-subject/other | the cluster needs attention
"""  # noqa: E501
