"""Messages about the nodes' responses and the outcomes of steps."""

TEXT = """
# an answer that is none
answer/late | no answer in time
answer | an empty answer
answer/no-text | no text
answer/no-reason | refused without a reason
answer/no-code | {error} (the pve-corosync modules may be missing there)
answer/two-releases | {error} (restart salt-minion there)
answer/old-code | an older release

# who answers
key-missing | {node}: the master has no accepted key of minion {minion!r}
    -> salt-key -a {minion}, or correct corosync:nodes:{node}:minion
node-error | {node}: {why}
    -> salt {minion} service.restart salt-minion, then: salt {minion} corosync.facts
node-error/upgrade |
    -> {salt-run:corosync.status}
node-error/no-code |
    -> {sync:{minion}}, then: salt {minion} corosync.facts
node-error/slow |
    -> look at its load: salt {minion} status.loadavg
node-slow | {nodes:and} {nodes:is|are} slow: the answer took {seconds:.0f} s
node-misnamed | {node}: minion {minion!r} belongs to node {seen!r}
    -> if the node was renamed: rename corosync:nodes:{node} to {seen} in the pillar; otherwise correct its minion there
node-misnamed/known |
    -> set corosync:nodes:{seen}:minion to {minion} in the pillar
code-differs | {node} and the master run different versions of pve-corosync (node: {theirs}, master: {master})
    -> {sync:{minion}}
code-differs/master | the master and all nodes run different versions of pve-corosync (master: {master}, nodes: {theirs})
    -> {salt-run:saltutil.sync_all}, then: {sync:{minions}}
code-differs/master-package | the master and all nodes run different versions of pve-corosync (master: {master}, nodes: {theirs})
    -> {sync:{minions}}
syncing-code | sending the master's version of pve-corosync to {nodes:and}
fleet/no-code | its nodes answer, but lack the pve-corosync modules
sync/package | check that file_roots has the folder `states` from salt-run corosync.about, then: {command}
pillar-differs | {nodes:and} {nodes:has|have} a different pillar `corosync` from the master's
    -> salt {target} saltutil.refresh_pillar; if that does not help, check the top file: salt-run pillar.show_pillar {minion}
pillar-differs/none | {nodes:and} {nodes:has|have} no pillar `corosync`, the master has one
pillar-differs/preview | {nodes:and} {nodes:has|have} a different pillar `corosync` from the master's
    -> the run refreshes it
pillar-conflict | {nodes:and} {nodes:gets|get} a different pillar from the master's, and highstate would undo this run: {how:;}
    -> give all nodes the same pillar and pillarenv; compare: salt {minion} pillar.item corosync
pillar-conflict/unknown | {node} has a different pillar from the master's, and it is not known whether highstate would undo this run: {why}
    -> try again, or compare: salt {minion} pillar.item corosync
pillar-key/own | only the master has {key}
pillar-key/other | the master lacks {key}
pillar-key/value | {key} has another value
pillar-key/more | and {count} more
pillar-last | this node has no pillar of its own; it uses the copy that it received from the master at {age}
    -> if that is outdated: copy the current one to /srv/pillar on this node
last-pillar | ; the last good one is used only in an outage
last-pillar/of | ; the last good one is used only in an outage; it is from {age}
last-pillar/age | {when} ({ago} ago)

# other runs
run-dead | run {txn} died and left its lock on {nodes:and}; the next change of the layout takes that lock over
run-dead/stranded | run {txn} cannot finish without quorum; a failover takes over its lock on {nodes:and}
run-under-way | another run is under way: job {jid} (process {pid}) since {since}
    -> wait for it: salt-run corosync.journal
run-under-way/just-begun | another run is under way: it has only just begun
ha-left-released | HA is disarmed on the whole cluster ({why}): no service is restarted if a node fails
    -> unless somebody is working on it: salt {minion} ha_manager.arm
ha-left-released/by-run | run {runs} ended before it could undo: {open:;}
    -> the next run does it: {apply}
left-to-undo | {text} ({nodes})

# a step
round-files | copy version {version} to every node, without a restart
round-restart | restart Corosync and wait for it
stage-failed | {node}: {why}; nothing was written on any node
    -> correct it, then try again
stage-failed/silent | {node} does not answer; nothing was written on any node
    -> salt-run manage.status; or continue without it: {add:skip={node}}
file-edited | {node}: {why}; nothing was written on any node
    -> correct it, then try again
file-edited/in-step | step {number} ({step}): {node}: {why}
writes-stalled | step {number} ({step}): {node}: {why}
    -> repair the network; {salt-run:corosync.probe} measures it
writes-stalled/in-step |
step-unanswered | step {number} ({step}): no result from {node}
    -> check that {node} runs and reaches the master
step-failed | step {number} ({step}): {node}: {why}
step-failed/in-step |
lacks | the node reports a failure without a reason
lacks/file | the local file has version {have}, not {version}
lacks/text | the {place} has version {version}, or different content
lacks/version | runs version {have}, not {version}
lacks/link | link {link} to {peer} is not up
lacks/removal | link {link} is still active
lacks/quorate | no quorum
lacks/writable | /etc/pve is not writable
lacks/port | check whether a firewall blocks {ports}: {probe}

# what follows the links
on-node | {node}: {text}
host-key | {node} has an outdated host key of {peer}
host-key/none | {node} has no ssh_known_hosts of {peer}
services-due | pve-firewall was not reloaded since this node's address changed: it still uses the old subnet
services-due/marked | the services were not reloaded since this node's address or certificate changed
services-due/access | cluster.fw still has this node's entries from the last failover
job-way | PVE's ssh to {target} goes to {address} ({source}), not to {wanted}
job-way/arrived | {target} received the ssh connection at {arrived}, not at {wanted}

# why Corosync is not started on a node
no-start-silent | {node} does not answer
no-start-unasked | {node}: Corosync is {state}, but does not report its state
no-start-unlisted | {node} is not in the nodelist of the other nodes
no-start-cluster | the other nodes are in the cluster {cluster!r}
no-start-unseen | {node} was not asked, and the running nodes have no quorum
no-start-version | this node's file has version {own}, newer than version {version} of the other nodes
no-start-newer | {node} has a file of version {own}, newer than {version}
no-start-unread | no corosync.conf can be read on {nodes}
no-start-stalled | {node} has stalled all writes before, and its path to {nodes:and} has not been measured as stable since (to start it anyway: {add:force=network-unstable})
no-start-unstable | the path from {node} to {nodes:and} is unstable, so the writes of all nodes would stall
no-start-timers | until a run removes the strict ping settings of leave_lossy_links, {node} would start on a fallback link that loses packets, and stall all writes
no-start-cut | {node} cannot reach {nodes:and} on any link, so its start could cost a member its quorum
no-start-differ | the files of {nodes} differ
no-start-behind | corosync on {nodes} runs another version than {version}
# the end of a run
reached | reached and verified, {words}
reached/without | {nodes:and} without quorum for up to {seconds:.1f} s
reached/many-without | {count} nodes without quorum for up to {seconds:.1f} s
reached/quorate | quorate after {s:.1f} s
reached/writable | writable after {s:.1f} s
reached/kept | quorum kept all the time
reached/all | all in {s:.1f} s
link-dead | link {link} ({network}) is down between {pairs}; another link connects them
    -> repair {network}; the link comes back by itself
"""  # noqa: E501
