# ruff: noqa: E501
"""Messages about what somebody has done to a cluster by hand."""

TEXT = """
forced-quorum | {nodes:and} {nodes:has|have} quorum without {away:and} only because of the setting `{setting}`
ends-quorum | {cause}, and a reload of the cluster's corosync.conf would end that quorum
    -> bring {away:and} back first. If {away[0]} is gone for good: {salt-run:corosync.remove {away[0]}}
ends-quorum/edit | {cause} in /etc/corosync/corosync.conf. Changing the links, or restarting pve-cluster, would replace that file and end the quorum
    -> bring {away:and} back first. If {away[0]} is gone for good, repeat the edits of the local file {in_file}, and then type: {salt-run:corosync.remove {away[0]}}
ends-quorum/reinstalled | {cause} in /etc/corosync/corosync.conf. {reinstalled[0]} is freshly installed, and cannot join while /etc/pve/corosync.conf lacks that edit
    -> repeat the edits of the local file {in_file}, and then type: {salt-run:corosync.rebuild {reinstalled[0]}}; if {reinstalled[0]} is gone for good, type instead: {salt-run:corosync.remove {reinstalled[0]}}
copy-dropped/running | {where}: Corosync runs with these changes of version {version}, which a run would discard: {differs:;}
    -> to keep them, repeat them {in_file}
ends-quorum/join | {cause}, and the join of {joining} would end that quorum
ends-quorum/restart | after a restart of Corosync, {nodes:and} would have no quorum until {away:and} {away:is|are} back, because of wait_for_all (which two_node implies)
    -> bring {away:and} back first
forced-quorum/verdict | {cluster}: {why}.
forced-quorum/command | pvecm expected {votes}
forced-quorum/last | Type the failover on the other nodes first, and on {nodes:and} last. It undoes `{setting}`, so quorum would be lost until the other nodes have the new link, too.
kept-link | The pillar has no network with the addresses {networks:and}. The link on these addresses is kept only for {nodes:and}, which {nodes:is|are} skipped. If the addresses are gone for good, repair nothing: bring {nodes:and} back or remove {nodes:it|them}, and run status again.
votes-by-hand | {cluster} has quorum, but {why}, as after `pvecm expected`. The cluster keeps quorum if you undo that:
local-mode | {cluster} {quorum}, and pmxcfs runs in local mode (pmxcfs -l) on {nodes:and}, so /etc/pve there is not shared with the other nodes.
local-mode/besides | Besides, pmxcfs runs in local mode (pmxcfs -l) on {nodes:and}. Run status again afterwards, which says how to end that.
local-mode/one-side | When local mode ends, only one side's changes to /etc/pve will survive: those made on {nodes:and}, or those of the other nodes. Save a copy of /etc/pve on both sides first.
local-mode/end | When your work there is done, type on {nodes:and}: killall --wait pmxcfs; systemctl start pve-cluster
local-mode/end-stopped | When your work there is done, type `killall --wait pmxcfs` on {nodes:and}. Then run status again, which says how to start Corosync safely.
both-stopped | {cluster}: pve-cluster and Corosync are stopped on {nodes:and}, and the other nodes cannot be asked without /etc/pve. Start both, with the current corosync.conf:
bare-etc-pve | {cluster} {quorum}. pve-cluster cannot start on {node}, because the folder /etc/pve is not empty while it is unmounted. Put that folder aside, and start the service:
new-key | {cluster}: {nodes:and} {nodes:has|have} NO QUORUM. /etc/corosync/authkey has changed there since Corosync started. Restart Corosync, so that it uses the new key:
new-key/old-file | {cluster}: {nodes:and} {nodes:has|have} NO QUORUM. Corosync needs a restart there to use the new /etc/corosync/authkey, but has an old corosync.conf. Stop it, and then run status again:
split-risk | {cluster} has quorum{place}, but quorum.{option} is set in corosync.conf: if {network} fails, both sides keep quorum and can start the same guests (split brain).
split-risk/remedy | Nothing is split now. To end the risk, remove {option} {in_file}. With a QDevice, two nodes survive the loss of one safely.
"""
