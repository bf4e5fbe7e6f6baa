"""Recommendations for a healthy cluster, one line each."""

TEXT = """
traffic | Corosync traffic: {links:and}
traffic/link | link {link} ({network})
ports-untested | the failover to {layout} is not rehearsed
link-alone | layout {layout} has only one link; {network} could be a second one
    -> add a second link: `{link}: {{network: {network}}}` in corosync:layouts:{layout}:links
link-bad | {network} is slow between {nodes:and}: {latency_ms:.1f} ms on average; above 10 ms, clusters of more than three nodes rarely work
    -> check {network} between {nodes:and}: {latency_ms:.1f} ms, Proxmox asks for less than 5
link-bad/unstable | {network} went down {downs} times between {nodes:and} since Corosync started
    -> check the cable, card and switch of {network}: down {downs} times between {nodes:and}
latency-hidden | if {network} becomes slow, its average latency of 2048 pings hardly shows it
    -> to see a slow link: `ping_precision: 64` in corosync:layouts:{layout}:links:{link}
package-fault | corosync before {mended} on {nodes:and}: {fault}
    -> upgrade Corosync node by node: salt {minion} pkg.install corosync refresh=True
arbiter-none | if one of the two nodes fails, the other loses quorum too; a QDevice prevents that (nodes.md in the manual)
    -> add a QDevice to survive a node failure; `device: false` hides this tip
"""  # noqa: E501
