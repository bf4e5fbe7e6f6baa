"""Messages about how well a cluster is protected."""

TEXT = """
protection/manual | one link; a network failure stops writes until you type the failover
protection/master | one link, whose network the master needs too; if it fails, writes stop until you fail over on the consoles
protection/watch | one link and the watch; a network failure stops writes for about {seconds} s
protection/second-link | redundant links; survives a network failure (writes pause for about {seconds} s), but packet loss stalls writes until a failover
protection/lossy-links | redundant links; survives a network failure (writes pause for about {seconds} s) or packet loss
protection/cut-off | if {networks:and} {networks:fails|fail}, the master and the watch are cut off, so check status on a node's console
protection/spare | to avoid that, add a second link: `{link}: {{network: {network}}}` in corosync:layouts:{layout}:links
protection/missing | HA also needs {parts:and}
protection-part/link | a second link that works
protection-part/leave_lossy_links | leave_lossy_links in effect
protection-part/watch | a watch that can act
protection-edit/link | a link on an independent network
protection-edit/spare | the link `{link}: {{network: {network}}}` of layout {layout}
protection-edit/leave_lossy_links | `leave_lossy_links: true`
protection-edit/watch | `watch: {{failover: auto}}`
ha-unprotected | HA may reset the nodes if Corosync's network fails
    -> for HA, add {edits:and} to the pillar: docs/install.md
ha-slow-failover | a network failure would stop writes for {usual_s} to {worst_s} s in spite of the watch, and HA resets a node after {fence_s} s
    -> add a second link, or {advice}
faster/hold | lower corosync:watch:hold from {value:g} s; the default is 5
faster/token | lower `token` from {value} in the pillar; the default is 3000
faster/token_coefficient | set `token_coefficient: 125` in the pillar, the default of new clusters
faster/consensus | remove `consensus: {value}` from corosync.conf; the default is 1.2 times the token timeout
"""  # noqa: E501
