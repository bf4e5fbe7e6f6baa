"""Messages about adding, rebuilding and removing nodes."""

TEXT = """
rebuild-unknown | {value!r} is not a node of the pillar; allowed: {allowed}
    -> correct the name; add a new node to corosync:nodes first
rebuild-silent | {node}: no answer
rebuild-silent/error | {node}: {error}
rebuild-silent/facts | {node} did not report its state
rebuild-silent/skip | {node} did not report its state. To join without it, add it to the list corosync:skip in the pillar
rebuild-silent/no-quorum | {node} did not report its state, and the others have no quorum. If it is gone for good, remove it first: {salt-run:corosync.remove {node}}
rebuild-not-empty | {node}: {reasons:;}
    -> only a freshly installed node joins; if nothing on it is needed, on {node}: {clean}
rebuild-not-level | the configurations of {nodes:and} differ
rebuild-not-level/stopped | {node}: corosync does not run
    -> {salt-run:corosync.status}
rebuild-nodeid | corosync:nodes:{joining}:nodeid is {value}, which is already the id of {node}
    -> correct the ids of {joining} and {node} in the pillar
rebuild-link | link {link} ({addresses}) uses a network on which {node} has no address in the pillar
    -> add it to corosync:nodes:*:addresses, for {node} too
rebuild-address | {node} lacks its address {value} on {network}, which the join needs
    -> add it to /etc/network/interfaces on {node}, then: ifreload -a
rebuild-address/other | {node} lacks its address {value} on {network}
rebuild-no-quorum | {nodes:and} {nodes:has|have} no quorum without {node}, and guests, jobs and HA cannot be changed until then
    -> to get quorum before the join, remove the old entry of {node}: {remove}
rebuild-no-quorum/absent |
    -> start {absent:and}; if it is gone for good: {salt-run:corosync.remove {absent[0]}}
rebuild-qdevice | the cluster has a quorum device, but the rebuilt node has neither its package nor its certificates
    -> after the rebuild, {setup}; or, if the arbiter has a Salt minion, set corosync:device:minion, then: {salt-run:corosync.device}
rebuild-qdevice/open | {nodes} does not use the quorum device yet: {error}
    -> {salt-run:corosync.device}
rebuild-firewall | the join turns on the cluster's firewall on {node}, which may cut off its minion for five minutes. The rule for the master could not be added: {error}
    -> if {node} stops answering, wait, or restart salt-minion at its console; then: {salt-run:corosync.rebuild {node}}
rebuild-guests | gone from /etc/pve/nodes while {node} joined: {paths}
    -> look in the task log whether somebody has removed {paths:that guest|those guests}. If not, the disks may still exist: restore only the configuration from a backup
rebuild-replication | the replicas on {node} are gone with its old disk; the next run of {jobs} sends them again: {seen}
    -> wait for their schedule; or run all jobs now: {replicate}
rebuild-old-key/unknown | cannot tell whether old keys of {node} are still valid: {error}
rebuild-old-key/authorized_keys | an old ssh key of {node} still grants root login on every node: {type} {fingerprint} ({name}) in /etc/pve/priv/{file}. It was not revoked: {why}
    -> unless another machine uses it: salt {minion} pvecm.drop_key {fingerprint}
rebuild-old-key/shared | an old ssh key of {node} still grants root login on every node, because {owners:and} {owners:uses|use} it too: {type} {fingerprint} ({name})
    -> on {owners:and}, replace /root/.ssh/id_rsa with a new key, and run pvecm updatecerts; then: salt {minion} pvecm.drop_key {fingerprint}
rebuild-old-key/later | the old ssh keys of {node} cannot be revoked without quorum, and still grant root login on every node
    -> once there is quorum, and before you delete the node from the pillar: {salt-run:corosync.remove {node}}
old-key-revoked | root's old ssh key of {node} was revoked ({fingerprint}; {member} has a backup in /var/lib/pve-corosync/backups). The old disk still holds the cluster's other secrets: Corosync's authkey, and the keys, tokens and passwords of /etc/pve/priv
    -> wipe that disk before anybody else gets it
old-key/revoke | revoke root's old ssh key of {node}
old-key/silent | {nodes:and} did not report whether {nodes:it uses|they use} that key
rebuild-old-key/known_hosts | an old host key of {node} is still trusted: {type} {fingerprint} ({name}) in /etc/pve/priv/{file}
    -> unless another machine uses it: salt {minion} pvecm.drop_key {fingerprint}
node-not-in-pillar/join | {node} is a member of the cluster, but not in the pillar
    -> add corosync:nodes:{node} to the pillar; if it is gone for good: {salt-run:corosync.remove {node}}
node-skipped/fresh | {node} is freshly installed, and does not join while it is skipped
    -> remove {node} from skip, then: salt {minion} state.apply
add-qdevice | remove the quorum device before you add a node
    -> set corosync:device to false in the pillar, then: {salt-run:corosync.device}, and repeat this command. An even number of nodes can get the device back afterwards
remove-unknown | {value!r} is neither in the pillar nor in the cluster; allowed: {allowed}
    -> correct the name
remove-not-level | the configurations of {nodes:and} differ
remove-not-level/only | {node} is the only node of the pillar: no node would be left
    -> correct the name
remove-not-level/silent | {nodes:and} did not report {nodes:its|their} state, or Corosync does not run there. To continue without {nodes:it|them}, add {nodes:it|them} to the list corosync:skip in the pillar
remove-qdevice | the cluster has a quorum device, which must be removed together with {node}
    -> set corosync:device to false in the pillar, and repeat this command: it then removes both, and quorum stays
remove-qdevice/kept | the quorum device stays, and with an odd number of nodes, fewer of them may fail while the arbiter is down
    -> set corosync:device to false in the pillar, then: {salt-run:corosync.device}
remove-qdevice/heirs | the quorum device cannot be removed while {absent:and} {absent:is|are} offline: the arbiter could then give {absent:it|them} a quorum of {absent:its|their} own
    -> start {absent:and}; to keep the device until the last dead node is removed: {add:force=remove-qdevice}
remove-alive | {node} runs Corosync: power it off before you remove it
    -> shut down its guests, then: salt {minion} system.poweroff
remove-alive/armed | {node} is still a member. Once it is off, {armed:and} {armed:loses|lose} quorum, and HA resets {armed:it|them}
    -> take {node} out of HA's rules and migrate its guests, then: salt {minion} ha_manager.disarm; salt {minion} system.poweroff. Arm HA again after the removal
remove-alive/member | {node} is still a member: power it off before you remove it
    -> take it out of HA's rules and migrate its guests, then: salt {minion} system.poweroff; if its minion does not answer, use its console
remove-answers | {node} answers: it must never start Corosync with its old files again
    -> power it off: salt {minion} system.poweroff
remove-guests | /etc/pve/nodes still has guests of {node}: {paths}. Do not delete their replication jobs before they have moved
    -> repeat this command once they have moved; to keep them there: {add:force=remove-guests}{advice}
remove-guests/lost |
    -> {node} must stay off.{advice}
remove-replication | replication jobs go to {node}: {jobs}
    -> {commands:;}; that takes up to a minute, and deletes no disk. To keep the jobs (they will fail): {add:force=remove-replication}
delete-reversed-jobs | Once they have moved, their jobs go to {node}. Only then type this on a node, and wait a minute:
delete-job | pvesr delete {job} --keep
remove-in-pillar | the pillar still has {node}
    -> remove it from corosync:nodes and delete its Salt key, then: salt '*' saltutil.refresh_pillar; {salt-run:corosync.verify}
remove-alive/ssh | {node} answers on {address}: it is only cut off, and its guests may run
    -> repair its network; or power it off at its console, if you do not need it any more
remove-alive/arbiter | {node} is connected to the arbiter {host}: it is only cut off, and its guests may run
    -> repair its network; or power it off at its console, if you do not need it any more. If it has only just gone off, repeat this command in a minute
remove-keep-off | if {node} runs after its removal, an arbiter can give it a quorum of its own, and guests could run twice
    -> keep {node} off: never boot its old disk on the network again
remove-keep-off/unasked | the arbiter could not be asked whether {node} still runs ({error}). If it does, both sides can have quorum after its removal
    -> check its power at its console now, and keep {node} off: never boot its old disk on the network again
remove-no-quorum | no quorum on {nodes:and}: the vote of {node} is missing
    -> start {node} again; if it is gone for good and stays off, see runbook.md in the manual
remove-no-quorum/forced |
    -> keep {node} off: its old disk must never boot on the network again
remove-no-quorum/reload | {nodes:and} would lose quorum: the removal ends `pvecm expected`, and {absent:and} {absent:is|are} offline
    -> start {absent:and}; if it is gone for good: {add:force=remove-no-quorum}, and then remove it at once, because HA resets a node after 60 s without quorum
remove-no-quorum/still | {nodes:and} still {nodes:has|have} no quorum without {absent:and}
    -> start {absent[0]}; if it is gone for good: {salt-run:corosync.remove {absent[0]} force=remove-no-quorum}

# a node joins
join | {node} joins through {member} ({host}), links {links}
join/test | {node} would join through {member} ({host}), links {links}; {entry}
join/already | {node} is a member already; only the checks would run
join/resume | {node} continues an interrupted join
join/again | an earlier join copied only the key and corosync.conf: removing them, and joining again
join/done | joined in version {version} after {seconds} s
join/true | {node} is a member, all checks passed
join/diskless | {node} is a member; now recover {guests:guest|guests} {guests:and}
join/no-address | {node} is a member, but lacks {addresses:the address|the addresses} {addresses:and}
join/owns | {summary}. It owns {guests:guest|guests} {guests:and}
checks/diskless | the cluster works, but guests lack their disks
join/guests-gone | {node} has joined, but a guest has vanished meanwhile
next-links | first apply the pillar's links: {command}
next-certs | first renew the certificates: {command}
join/not-true | {node} is a member, but some checks failed
admit/firewall | open the firewall for {node}
admit/masters | accept the Salt master in the host.fw of {node}
admit | authorize the ssh key of {node} on {member}
know | add the host key of {host} on {node}
old-entry | the cluster does not list it
old-entry/keep | its entry is overwritten
old-entry/delnode | its entry is removed by pvecm delnode
old-entry/local | its entry is removed from the other nodes' local files, then from the cluster file
old-entry/publish | its entry is removed from the cluster file; the local files do not have it any more

# a node leaves
take-out | remove {node} from the cluster
take-out/nodelist | remove {node:and} from the nodelist
take-out/device | remove {node:and} and the quorum device from corosync.conf
take-out/votes | remove quorum.expected_votes: the nodelist has the votes
take-out/offer | If {node} is gone for good: {salt-run:corosync.remove {node}}
take-out/test | {node} would be removed by pvecm delnode on {member}
take-out/files | {node} would be removed from the files of the other nodes
take-out/both | {node} and the quorum device would be removed in one step
take-out/local | {node} was removed from the local files; /etc/pve/corosync.conf follows once there is quorum
take-out/already | {node} is not in the cluster any more
take-out/open | {nodes:and} {nodes:does|do} not have quorum and the new file without {node} yet
take-out/no-member | {node} is not a member; {others:and} {others:has|have} quorum
take-out/done | {node} was removed; {others:and} {others:has|have} quorum
take-out/done-both | {node} and the quorum device were removed; {others:and} {others:has|have} quorum. Once a node has replaced it, set corosync:device again
"""  # noqa: E501
