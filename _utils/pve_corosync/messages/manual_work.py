# ruff: noqa: E501
"""Messages about what somebody has done to a cluster by hand."""

TEXT = """
forced-quorum | {nodes:and} {nodes:has|have} quorum without {away:and} only because of the setting `{setting}`
ends-quorum | {cause}, and a reload of the cluster's corosync.conf would end that quorum
    -> bring {away:and} back first. If {away[0]} is gone for good: {salt-run:corosync.remove {away[0]}}
ends-quorum/edit | {cause} in /etc/corosync/corosync.conf. A run or a restart of pve-cluster would replace that file, and end the quorum
    -> bring {away:and} back first. If {away[0]} is gone for good, repeat the edits of that file {in_file}, and then type: {salt-run:corosync.remove {away[0]}}
ends-quorum/restart | after a restart of Corosync, {nodes:and} would have no quorum until {away:and} {away:is|are} back, because of wait_for_all (which two_node implies)
    -> bring {away:and} back first
"""
