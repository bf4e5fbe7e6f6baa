"""Messages about adding, rebuilding and removing nodes."""

TEXT = """
rebuild-unknown | {value!r} is no node of the pillar; allowed: {allowed}
    -> correct node=
rebuild-silent | {node}: no answer
rebuild-silent/error | {node}: {error}
rebuild-silent/facts | {node} reported no facts
rebuild-not-empty | {node}: {reasons:;}
    -> only a freshly installed node joins; if nothing on it is needed, on {node}: {clean}
rebuild-not-level | the configurations of {nodes:and} differ
rebuild-not-level/stopped | {node}: corosync does not run
    -> on {node}: systemctl status corosync
rebuild-nodeid | corosync:nodes:{joining}:nodeid is {value}, which {node} has
    -> correct the ids of {joining} and {node} in the pillar
rebuild-link | link {link} ({addresses}) is on no network on which the pillar gives {node} an address
    -> add it to corosync:nodes:*:addresses, for {node} too
rebuild-qdevice | the cluster has a quorum device, but the rebuilt node has neither its package nor its certificates
    -> set corosync:device in the pillar; after the rebuild: {salt-run:corosync.device}
rebuild-qdevice/open | {nodes} does not use the quorum device yet: {error}
    -> {salt-run:corosync.device}
rebuild-guests | changed while {node} joined: {paths}
    -> compare with the backup in /var/lib/pve-cluster/backup on the nodes
rebuild-replication | the replicas on {node} are gone with its old disk; the next run of {jobs} sends them again: {seen}
    -> wait for their schedule; or at once: pvesr run --id JOB on the source; then {salt-run:corosync.verify}
guest-disks-missing | the disks of guest {guest} are gone from {node}. Its replica on {replica} is {age} old, and deleting the guest or its job would destroy it. Move the guest there, then start it:
guest-disks-missing/partial | guest {guest} has lost {disks:and} on {node}. Its replica on {replica} is {age} old, and lacks {lacking:and}
    -> restore it from a backup; or move it, and detach {lacking:that disk|those disks} before you start it: {move}
guest-disks-missing/surviving | guest {guest} has lost {disks:and} on {node}, but still has {surviving:and}. Its replica on {replica} is {age} old: if you move the guest there, replication can overwrite the newer data on {node}
    -> restore only what is lost: from {replica} if it is there (zfs send), or else from a backup
guest-disks-missing/none | guest {guest} has lost {disks:and} on {node}, and no node has a replica
    -> restore it from a backup, or remove it
guest-disks-missing/unasked | guest {guest} has lost {disks:and} on {node}; it is not known whether {unasked:or} has a replica
    -> keep the guest and its replication job. On {unasked:and}: zfs list -t snapshot
guest-disks-missing/storage | guest {guest} has disks on {storages:and}, which {node} cannot read
    -> on {node}, enable the storage if it is disabled. Import it if it has survived (zpool import), or else create it; then: {salt-run:corosync.status}
guest-disks-missing/storage-replica | guest {guest} has disks on {storages:and}, which {node} cannot read. Its replica on {replica} is {age} old
    -> on {node}, enable the storage if it is disabled, and import the pool if it has survived (zpool import). If it is gone, move the guest: {move}
guest-disks-unknown | it is not known whether the guests of {node} have their disks: {why}
    -> on {node}: pvesm status
rebuild-old-key/unknown | cannot tell whether old keys of {node} are still valid: {error}
rebuild-old-key/authorized_keys | an old ssh key of {node} still grants root login on every node: {type} {fingerprint} ({name}) in /etc/pve/priv/{file}
    -> unless another machine uses it: salt {minion} pvecm.drop_key {fingerprint}
rebuild-old-key/known_hosts | an old host key of {node} is still trusted: {type} {fingerprint} ({name}) in /etc/pve/priv/{file}
    -> unless another machine uses it: salt {minion} pvecm.drop_key {fingerprint}
add-qdevice | remove the quorum device before you add a node
    -> set corosync:device to false in the pillar, then: {salt-run:corosync.device}; afterwards set it again, and repeat this command
remove-unknown | {value!r} is neither in the pillar nor in the cluster; allowed: {allowed}
    -> correct node=
remove-not-level | the configurations of {nodes:and} differ
remove-not-level/only | {node} is the only node of the pillar: no node would be left
    -> correct node=
remove-not-level/silent | {nodes}: no facts, or Corosync does not run; every remaining node must learn of the removal
remove-qdevice | remove the quorum device before you remove a node
    -> set corosync:device to false in the pillar, then: {salt-run:corosync.device}; afterwards set it again, and repeat this command
remove-alive | {node} runs Corosync: power it off before you remove it
    -> move its guests, then: salt {minion} system.poweroff
remove-alive/member | {node} is still a member: power it off before you remove it
remove-answers | {node} answers: it must never start Corosync with its old files again
    -> power it off, or disable it there: salt {minion} service.disable corosync
remove-guests | /etc/pve/nodes still has guests of {node}: {paths}
    -> if another node has a copy of their disks, there: mv /etc/pve/nodes/{paths[0]} /etc/pve/nodes/$(hostname)/{guest}; to keep them: {add:force=remove-guests}
remove-replication | replication jobs go to {node}: {jobs}
    -> {commands:;}; to keep them (they will fail): {add:force=remove-replication}
remove-in-pillar | the pillar still has {node}
    -> remove it from corosync:nodes, then: salt '*' saltutil.refresh_pillar; {salt-run:corosync.verify}
remove-alive/ssh | {node} answers on {address}: it is only cut off, and its guests may run
    -> repair its network; or power it off at its console, if you do not need it any more
remove-no-quorum | no quorum on {nodes:and}: the vote of {node} is missing
    -> start {node} again; if it is gone for good and stays off, see lost-node.md in the manual

# a node joins
join | {node} joins by {member} ({host}), links {links}
join/test | {node} would join by {member} ({host}), links {links}; {entry}
join/already | {node} is a member already; only the checks would run
join/resume | {node} continues an interrupted join
join/again | only key and file had arrived: removing them, and joining again
join/done | joined in version {version} after {seconds} s
join/true | {node} is a member, all checks passed
join/diskless | {node} is a member; now recover {guests:guest|guests} {guests:and}
checks/diskless | the cluster works, but guests lack their disks
join/not-true | {node} is a member, but some checks failed
admit | authorize the ssh key of {node} on {member}
know | add the host key of {host} on {node}
members-have | Proxmox VE knows {node} as {address}
old-entry | the cluster does not list it
old-entry/keep | its entry is overwritten
old-entry/delnode | its entry is removed by pvecm delnode
old-entry/local | its entry is removed from the other nodes' local files, then from the cluster file
old-entry/publish | its entry is removed from the cluster file; the local files do not have it any more

# a node leaves
take-out | remove {node} from the cluster
take-out/nodelist | remove {node} from the nodelist
take-out/votes | remove quorum.expected_votes: the nodelist has the votes
take-out/test | {node} would be removed by pvecm delnode on {member}
take-out/files | {node} would be removed from the files of the other nodes
take-out/already | {node} is not in the cluster any more
take-out/open | {nodes:and} {nodes:does|do} not have quorum and the new file without {node} yet
take-out/no-member | {node} is no member; {others:and} {others:has|have} quorum
take-out/done | {node} was removed; {others:and} {others:has|have} quorum
publish-file | copy the new file to /etc/pve/corosync.conf
"""  # noqa: E501
