"""Messages on the address that pmxcfs publishes for a node."""

TEXT = """
publish | publish the new address
published | new address published on {nodes}
published/test | would publish the new address on {nodes}
forecast/publish | publish the new address on {nodes}
members-stale | after {seconds} s, /etc/pve/.members on {readers:and} still lacks the address {address} of {node}{error}
    -> on {node}: systemctl restart pve-cluster; then repeat the command. Restart one node at a time, and only while it has no task or incoming migration: /etc/pve is missing for some seconds, and a disk move can lose its disk
members-stale/tasks |
    -> wait for the tasks on {node}, because a restart can break them, and a disk move can lose its disk: {tasks}. Then on {node}: systemctl restart pve-cluster; then repeat the command. Restart one node at a time
members-stale/away | after {seconds} s, the address {address} of {node} is not confirmed, because {away:and} {away:has|have} no quorum or {away:does|do} not answer{error}
    -> {salt-run:corosync.status}; after the repair, repeat the command
address-needs-restart | pmxcfs on {node} may not take a new address while it runs: {reason}
    -> look for a newer release of pve-corosync. Until then, a failover may stop at the node names, and ask you to restart pve-cluster by hand
code-differs/name | the name of {node} has not moved, because its version of pve-corosync would have to restart pve-cluster
    -> {sync:{minion}}; then repeat the command
"""  # noqa: E501
