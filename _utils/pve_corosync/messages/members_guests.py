"""Messages about guests that lack their disks, what a join would do to guests, and their recovery."""

TEXT = """
keep-job | Do not delete its replication job: that destroys the replica
guest-disks-missing | the disks of guest {guest} are gone from {node}. Its replica on {replica} is {age} old. {keep}. To move the guest there:
guest-disks-missing/newer | the disks of guest {guest} are gone from {node}. Its replica on {replica} is {age} old, but {unasked:or} may have a newer one. {keep}
    -> make {unasked:and} answer (zfs list -t snapshot), then: {recover}
guest-disks-missing/partial | guest {guest} has lost {disks:and} on {node}. Its replica on {replica} is {age} old, and lacks {lacking:and}. {keep}
    -> restore it from a backup; or move it, and then remove {lacking:that disk|those disks}: {recover}
guest-disks-missing/surviving | guest {guest} has lost {disks:and} on {node}, but still has {surviving:and}. A move to its replica on {replica}, {age} old, can overwrite that newer data. {keep}
    -> restore only what is lost: from {replica} if it is there (zfs send), or else from a backup
guest-disks-missing/none | guest {guest} has lost {disks:and} on {node}, and no node reports a replica
    -> restore it from a backup, or remove it. If a pool that is not imported may have a replica, do not delete its replication job
guest-disks-missing/unasked | guest {guest} has lost {disks:and} on {node}; it is not known whether {unasked:or} has a replica. {keep}
    -> on {unasked:and}: zfs list -t snapshot
guest-disks-missing/storage | guest {guest} has disks on {unreadable:and}, which {node} cannot read. {keep}
    -> on {node}, enable the storage if it is disabled. Import it if it has survived (zpool import), or else create it; then: {salt-run:corosync.status}
guest-disks-missing/storage-replica | guest {guest} has disks on {unreadable:and}, which {node} cannot read. Its replica on {replica} is {age} old. {keep}
    -> on {node}, enable the storage if it is disabled, and import the pool if it has survived (zpool import). If it is gone, create it, then: {recover}
guest-disks-unknown | it is not known whether the guests of {node} have their disks: {why}
    -> on {node}: pvesm status

# before a join
rebuild-job-removal | replication job {job} is marked for removal, and {node} lacks the disks of guest {guest}. After the join, Proxmox VE would delete the replica, which may be the only copy
    -> only this form of the deletion keeps the replica; on a node with quorum: pvesr delete {job} --force
rebuild-failback | HA would stop container {guest} to move it to {node}, which cannot use {pools:and}. It would stay stopped
    -> import or create {pools:that pool|those pools} on {node}; or turn HA's failback off, on a node with quorum: {stay}
rebuild-failback/vm | HA will keep trying to migrate VM {guest} to {node}, which cannot use {pools:and}
rebuild-failback/maintenance | HA will restart container {guest} to move it back to {node}, which cannot use {pools:and}
    -> import or create {pools:that pool|those pools} on {node}
rebuild-unchecked | it is not known what the join would do to the guests: {error}
    -> if the node has an older release: {sync:{minion}}
rebuild-ha-start | after the join, HA starts {guests:guest|guests} {guests:and} without disks, which delays {guests:its|their} recovery by up to 5 minutes
    -> recover {guests:it|them} before the join

# a recovery
recover-failed | {error}
    -> run it again to resume: {go-on:{again}}
recover-refused/unknown | the cluster has no guest {guest}
    -> salt '*' pve_guests.list shows their IDs
recover-refused/quorum | no node has quorum, so no guest can move
    -> {salt-run:corosync.status}
recover-refused/silent | guest {guest} may still have its disks on {node}, and run there: {error}
    -> start {node} and its minion; if it is gone for good, see lost-node.md in the manual
recover-refused/none | no node reports a replica of guest {guest}
    -> restore it from a backup
recover-refused/unasked | it is not known whether {unasked:or} has a replica of guest {guest}, and no other node has one. {keep}
    -> on {unasked:and}: zfs list -t snapshot
recover-refused/surviving | guest {guest} still has {surviving:and} on {node}. After a move, replication would overwrite that newer data. {keep}
    -> restore only {missing:and}: from {holder} if it is there (zfs send), or else from a backup
recover-refused/holder | {holder} has the best replica of guest {guest}, but no quorum
    -> {salt-run:corosync.status}
recover-refused/disarmed | HA is disarmed, so it would not let go of guest {guest}
    -> salt {minion} ha_manager.arm
recover-unasked | {unasked:or} may have a newer replica of guest {guest} than {holder}, whose replica is {age} old. After a move, replication would overwrite it
    -> make {unasked:and} answer, with the pool imported (zfs list -t snapshot)
recover-storage | {node} cannot read {unreadable:and}, so the disks of guest {guest} may still exist. After a move, replication would overwrite them
    -> on {node}, import the pool if it has survived (zpool import), or else create it
recover-partial | the replica of guest {guest} on {holder} lacks {lacking:and}
    -> restore the guest from a backup
recover-failback | HA would move guest {guest} back to {node} before it starts it, and {node} cannot use {storages:and}. The guest would stay stopped
    -> turn HA's failback off: {stay}
recover-failback/slow | HA moves guest {guest} back to {node} before it starts it, which copies all its disks
    -> to start it on {holder} without that delay, turn HA's failback off first: {stay}
recover/already | guest {guest} has its disks on {holder}: nothing to do
recover/test | guest {guest} would move from {node} to its replica on {holder}, which is {age} old
recover/test-ha | HA would let go of guest {guest}, which would move from {node} to its replica on {holder}, {age} old. Its HA state is {state}
recover/test-resume | guest {guest} has its disks on {holder}; its HA state would be {state} again
recover/request | request the state {state} for {service}
recover/move | move guest {guest} from {node} to {holder}
recover/waiting | waiting up to {seconds} s for {text}
recover/wait-stop | HA to show {service} as disabled
recover/wait-release | HA to let go of {service}
recover/wait-start | HA to start {service}
recover/wait-tasks | the tasks of guest {guest} on {node} to end
recover/state | ha-manager status has it in the state {state}
recover/late | waited {seconds} s for {text}: {pending}
recover/changed | what the nodes report of guest {guest} or its disks has changed meanwhile, so it was not moved
recover/no-start | HA could not start {service}; on {node}: journalctl -u pve-ha-lrm
recover/done | guest {guest} is on {holder} with its replica, and stopped
recover/done-ha | guest {guest} was recovered on {holder}, and its HA state is {state} again
recover/moving | guest {guest} was recovered on {holder}. HA is still moving it, and starts it afterwards: see ha-manager status
recover/partial | guest {guest} is on {holder}, and stopped. Remove {lacking:and} from it first: a disk that is only detached keeps its replication failing
recover/start | start it: {command}
"""  # noqa: E501
