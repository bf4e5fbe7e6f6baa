"""Recommendations for a healthy cluster, one line each."""

TEXT = """
traffic | Corosync traffic: {links:and}
traffic/link | link {link} ({network})
traffic/delayed | link {link} ({network}, round trip {round_trip_ms:,} ms)
ports-untested | the failover to {layout} is not rehearsed
link-alone | layout {layout} has only one link; {network} could be a second one
    -> add a second link: `{link}: {{network: {network}}}` in corosync:layouts:{layout}:links
link-bad | {network} is slow between {nodes:and}: {latency_ms:.1f} ms on average; above 10 ms, clusters of more than three nodes rarely work
    -> check {network} between {nodes:and}: {latency_ms:.1f} ms, Proxmox asks for less than 5
link-bad/unstable | {network} went down {downs} times between {nodes:and} since Corosync started
    -> check the cable, card and switch of {network}: down {downs} times between {nodes:and}
link-bond | link {link} ({network}) is on {bond} in mode {mode} on {nodes:and}; if one of its cards fails silently, HA may reset all nodes
    -> use active-backup or fast LACP for {bond} ({mode}) on {nodes:and}, or put link {link} on a card of its own
link-bond/lacp | link {link} ({network}) is on {bond} with slow LACP on {nodes:and}; dropping a failed card takes 90 s, and HA resets nodes after 60
    -> link {link} needs fast LACP: set `bond-lacp-rate fast` for {bond} on {nodes:and}, and on the switch
link-bond/ovs | link {link} ({network}) is on {bond} with slow LACP on {nodes:and}; dropping a failed card takes 90 s, and HA resets nodes after 60
    -> link {link} needs fast LACP: add `other_config:lacp-time=fast` to ovs_options of {bond} on {nodes:and}, and set it on the switch
network-unused | {network} is down between {between}, and no layout uses it
    -> if it will not return, delete its addresses below corosync:nodes
network-unlisted | no failover can move {users} off {subnet}, because the pillar lacks that network
    -> add it to each node's `addresses`: {which}
layout-no-fallback | leave_lossy_links has no effect: no link of layout {layout} has a fallback link
    -> add a second link that is not optional: docs/links.md
link-unprotected | leave_lossy_links cannot protect link {link} ({network}), because it has its own {own:and}
    -> remove {options:and} from corosync:layouts:{layout}:links:{link}
timers-unattended | if {fallbacks:and} {fallbacks:fails|fail}, no watch removes the strict ping settings of leave_lossy_links: each short fault of {network} then stops writes for {seconds} s
    -> arm the watch: if {fallbacks:and} {fallbacks:fails|fail}, each short fault of {network} stops writes for {seconds} s, until you type on one node: {console}
timers-unattended/master | if {fallbacks:and} {fallbacks:fails|fail}, the master is cut off and cannot remove the strict ping settings of leave_lossy_links: each short fault of {network} then stops writes for {seconds} s
    -> if {fallbacks:and} {fallbacks:fails|fail}, the master is cut off. Each short fault of {network} then stops writes for {seconds} s, until you type on one node: {console}
layout-stale | layout {layout} does not help if {network} fails: it has no link on a network that can take over
    -> correct or remove corosync:layouts:{layout}; without it, a failover derives a layout
layout-stale/names | layout {layout} does not help if {network} fails: it puts the node names on {network}
layout-stale/cards | layout {layout} may not help if {network} fails: {spares:and} {spares:is|are} on the same cards
    -> use {better} in corosync:layouts:{layout}, or remove that layout
latency-hidden | if {network} becomes slow, the latency metric hardly shows it, because Corosync averages it over 2048 pings
    -> if you graph the latency, add `ping_precision: 64` to corosync:layouts:{layout}:links:{link}
package-fault | corosync before {mended} on {nodes:and}: {fault}
    -> upgrade Corosync node by node: salt {minion} pkg.install corosync refresh=True
arbiter-none | if one of the two nodes fails, the other loses quorum too; a QDevice prevents that (nodes.md in the manual)
    -> add a QDevice to survive a node failure; `device: false` hides this tip
"""  # noqa: E501
