"""Messages about guests that lack their disks, what a join would do to guests, and their recovery."""

TEXT = """
keep-job | Do not delete its replication job: that destroys the replica
disks/not-in-pillar | it is not in the pillar
disks/rest | It still has {disks:and}.
disks/restore | restore a backup under a new VMID. Remove the old guest, with --purge, only once you need none of its disks: that deletes them, and so does a restore over it
disks/copy | copy only {missing:and} to {node}, from {sources:or}. Keep names and snapshots, so that replication can continue
disks/copy-unasked | {unasked:or} may have a newer copy, so {checks:;}; then check again. If none turns up, {step}
copy/replica | its replica on {node}, which is {age} old
copy/used | its disks on {node}, which were in use after their replication {age} ago
copy/undated | its disks on {node}, whose age is not known
copy/part | {copy} (only {disks:and})
storage-step/enable | let {node} use {storage}, on a node with quorum: {command}
storage-step/import | import the pool on {node}: {command}
storage-step/activate | attach the disks of {storage} to {node}, and activate them: {command}
storage-step/mount | add the file system of {storage} to /etc/fstab on {node}, then: {command}
storage-step/inspect | see on {node} why {storage} cannot be read: {command}
storage-step/answer | make {node} report its volumes: it needs a running minion with this release, and storages that answer
guest-disks-missing | the disks of guest {guest} are not on {node}. {keep}. To move the guest to {copy}:
guest-disks-missing/newer | the disks of guest {guest} are not on {node}. It could move to {copy}, but {unasked:or} may have newer data. {keep}
    -> {checks:;}; then: {recover}
guest-disks-missing/rivals | the disks of guest {guest} are not on {node}, and no copy is known to have all the newest data: {copies:;}. {keep}
    -> compare them, and name the node whose copy you want: {choose}
guest-disks-missing/unfinished | guest {guest} has lost {disks:and} on {node}. No replication of {unfinished:and} to {holder} was completed, so that copy may be only an early snapshot. {keep}
    -> {restore}. To see whether that snapshot is newer, on {holder}: zfs list -t snapshot -o name,creation; to take it, see guests.md in the manual
guest-disks-missing/partial | guest {guest} has lost {disks:and} on {node}. What is left is {copy}.{rest} {keep}
    -> {restore}. Or move it without {lacking:and}: {recover_part}
guest-disks-missing/surviving | guest {guest} has lost {disks:and} on {node}.{rest} A move to {copy}, can overwrite that newer data. {keep}
    -> {replace}
guest-disks-missing/none | guest {guest} has lost {disks:and} on {node}, and no node reports a copy.{rest}
    -> {restore}. If a pool that is not attached may have a replica, do not delete its replication job
guest-disks-missing/unasked | guest {guest} has lost {disks:and} on {node}; it is not known whether {unasked:or} has a copy.{rest} {keep}
    -> {checks:;}; then: {salt-run:corosync.status}. If no copy turns up, {restore}
guest-disks-missing/storage | guest {guest} has disks on {unreadable:and}, which {unreadable:is|are} not available on {node}.{rest} {keep}
    -> {steps:;}. If the storage is gone, create it anew, and {replace}
guest-disks-missing/storage-replica | guest {guest} has disks on {unreadable:and}, which {unreadable:is|are} not available on {node}. They may be newer than {copy}. {keep}
    -> {steps:;}. If the storage is gone, create it anew, then: {recover}
guest-disks-unknown | it is not known whether the guests of {node} have their disks: {why}
    -> on {node}: pvesm status
guest-disks-receiving | {node} has {guests:guest|guests} {guests:and}, and still waits for the rest of a replication into {guests:its|their} disks. When that connection ends, Proxmox VE rolls the disks back, even while they are in use
disk-half-written | VM {guest} is down, although Proxmox VE shows it as running: its migration to {node} was cut off, and left {volumes:and} half written. Do not end its QEMU, or HA boots that. Roll back to the last replication now, before a replication overwrites the intact disk on its old node
disk-half-written/no-snapshot | VM {guest} is down, although Proxmox VE shows it as running: its migration to {node} was cut off, and may have left {volumes:and} half written. No snapshot from before the migration was found. Do not end its QEMU, or HA boots that
    -> on {node}, stop its replication: salt-call --local pvesr.end_stalled. Then return the VM to its old node, or restore a backup under a new VMID; see "A half-written disk" in guests.md in the manual
disk-half-written/booted | VM {guest} may be using a disk that its cut-off migration to {node} left half written. Its replication ({jobs:and}) stays disabled, so that its old node keeps the intact disk
    -> return the VM to its old node, unless you have repaired the disk; see "A half-written disk" in guests.md in the manual. Then, on any node: {enable}
disk-move-failed | after a failed move of {drive}, VM {guest} on {node} writes to {path}, but its configuration names {volume}. If the VM stops or migrates, it loses all that it has written since. Move the disk again now, to a third STORAGE
disk-move-failed/unknown | a disk move of VM {guest} on {node} has failed, and it is not known whether the VM still writes to the volumes in its configuration: {error}
    -> do not stop or migrate the VM; fix that, and run {salt-run:corosync.status}
checks/endangered | the cluster works, but a guest is about to lose data
checks/receiving | the cluster works, but a replication will roll back the disks of a guest
receiving/first | {text}. End it only with this command:
receiving/next | Also, {text}. End it next:
receiving/consoles | On {nodes:and}:

# a copy that a job cannot continue
old-copy/unknown | {target} may have the only copy of newer data, so delete nothing there. Compare the two, on {node} and on {target}: zfs list -t all -o name,creation,written; or: {salt-run:corosync.status}
old-copy/newer | {target} may have the only copy of newer data: the guest uses {own}, and there is also {copy}. {aside}
old-copy/older | the copy on {target} is from an earlier replication than the disks on {node}. {aside}
old-copy/aside | Set it aside, and the next run sends everything again; on {target}: {commands:;}

# HA's rules
ha-move/certain | would
ha-move/possible | may
ha-unknown/option | the unknown option {option} in {place}
ha-unknown/type | the unknown type of {place}
ha-unknown/conflict | a conflict of the rules {rules:and}
ha-unknown/on-start | ha-rebalance-on-start in datacenter.cfg
ha-unpredictable | where HA moves {guests:guest|guests} {guests:and} cannot be predicted, because of {causes:and}
    -> see where it starts, on a node with quorum: ha-manager status
ha-unpredictable/join |
    -> HA stops a container to move it. To rule that out, before the join and on a node with quorum: {holds:;}. Undo that with --state started
hold-container | ha-manager set ct:{guest} --state ignored

# before a join
rebuild-job-removal | replication job {job} is marked for removal, and {node} lacks the disks of guest {guest}. After the join, Proxmox VE would delete the replica, which may be the only copy
    -> only this form of the deletion keeps the replica; on a node with quorum: pvesr delete {job} --force
obstacle/storages | cannot use the {names:storage|storages} {names:and}
obstacle/bridges | lacks the {names:bridge|bridges} {names:and}
obstacle/subnets | has no address in {names:or}, where the guest's storage is
obstacle/absent | lacks {names:and}
obstacle/unchecked | may lack {names:and}
obstacle/unreplicated | needs a whole copy of {names:and}
release-guest | release the guest: {command}
after-replication | replicate the running guest, on {node}: pvesr run --id {job}; then {step}
rebuild-failback | HA {would} stop container {guest} to move it to {node}, and it could stay stopped for long: {node} {obstacles}
    -> hold it where it is, on a node with quorum: {hold}. After the join, add any storage or network that {node} lacks. Then {steps}
rebuild-failback/unchecked | HA {would} stop container {guest} to move it to {node}, which {obstacles}
    -> to check that first, before the join and on a node with quorum: {hold}. Later: {release}
rebuild-failback/vm | HA will keep trying to migrate VM {guest} to {node}, which {obstacles}
rebuild-failback/quick | HA restarts container {guest} to move it to {node}
    -> to choose the time yourself, before the join and on a node with quorum: {hold}. Later: {release}
rebuild-unchecked | it is not known what the join would do to the guests: {error}
    -> fix that on {node}; if it has an older release: {sync:{minion}}
rebuild-ha-start | after the join, HA starts {guests:guest|guests} {guests:and} without disks, which delays {guests:its|their} recovery by up to 5 minutes
    -> before the join, follow the advice on {guests:its|their} disks

# a recovery
recover-failed | {error}
    -> run it again to resume: {go-on:{again}}
recover-refused/unknown | the cluster has no guest {guest}
    -> to see the IDs, on {node}: pvesh get /cluster/resources --type vm
recover-refused/quorum | no node has quorum, so no guest can move
    -> {salt-run:corosync.status}
recover-refused/silent | guest {guest} may still have its disks on {node}, and run there: {error}
    -> make the minion of {node} answer: {salt-run:corosync.status}
recover-refused/gone | {node} is offline. If it is only cut off, guest {guest} still runs there
    -> start {node}, or make sure that it is off and stays off. {advice}
stranded/ha | HA recovers guest {guest} on {targets:or} by itself, within about three minutes of quorum without its node. Do not move its file
stranded/age | {text}. HA will use {copy}
stranded/receives | {text}. To end a replication that was cut off, type now:
stranded/recover | For guest {guest}, type:
stranded/disarmed | HA is disarmed. Arm it, and repeat this command:
stranded/copy | To move the guest to {copy}, paste this on {holder}:
stranded/shared | To move the guest, paste this on a node with quorum and its shared storages:
recover-refused/gone-doubt | {node} is offline. If it is only cut off, guest {guest} still runs there
    -> start {node}; if it is gone for good, first do what the other errors say
recover-refused/gone-no-copy | {node} is offline, and no copy of guest {guest} was found
    -> start {node}; if it is gone for good, {restore}
recover-refused/no-copy | {holder} reports no disk of guest {guest}
    -> to see where they are: {salt-run:corosync.recover {guest} test=True}
recover-refused/storage | guest {guest} has disks on {unreadable:and}, which {unreadable:is|are} not available on {node}.{rest} {keep}
    -> {steps:;}. If the storage is gone, create it anew, and {replace}
recover-refused/none | no node reports a copy of {missing:and}, which guest {guest} has lost.{rest}
    -> {restore}
recover-refused/unasked | it is not known which disks of guest {guest} are on {unasked:or}.{rest} {keep}
    -> {checks:;}; then: {recover}. If no copy turns up, {restore}
recover-refused/surviving | guest {guest} still has {surviving:and} on {node}. After a move, replication would overwrite that newer data. {keep}
    -> {replace}
recover-refused/fresh | {holder} has the best copy of guest {guest}, but has not joined the cluster
    -> {salt-run:corosync.rebuild {holder}}; then: {recover}
recover-refused/holder | {holder} has the best copy of guest {guest}, but no quorum
    -> {salt-run:corosync.status}
recover-refused/forbidden | {holder} has the best copy of guest {guest}, but must not use its storage
    -> {steps:;}; then: {recover}
recover-refused/disarmed | HA is disarmed, so it would not let go of guest {guest}
    -> salt {minion} ha_manager.arm
recover-unasked | {unasked:or} may have newer data of guest {guest} than {copy}. After a move, replication would overwrite it
    -> {checks:;}; then: {recover}
recover-storage | {unreadable:and} {unreadable:is|are} not available on {node}, so the disks of guest {guest} may still exist. After a move, replication would overwrite them
    -> {steps:;}. If the storage is gone, create it anew, then: {recover}
recover-storage/renamed | {node} has the pool {pool} of an earlier installation, which may have newer disks of guest {guest} than {copy}
    -> look for them on {node}: zpool import -f -N -o readonly=on -R /mnt/old {pool}. If they are there, copy them back under their old names with zfs send -R
recover-storage/unscanned | it is not known whether a pool that is not imported on {node} has newer disks of guest {guest} than {copy}: {error}
    -> see on {node}: zpool import
recover-older | {holder} is not known to have all the newest data of guest {guest}, and replication can overwrite the other copies. There are {copies:;}
    -> compare them, and name the node whose copy you want: {choose}
recover-partial | {holder} lacks {lacking:and} of guest {guest}
    -> {restore}
recover-unfinished | no replication of {unfinished:and} to {holder} was completed, so that copy may be only an early snapshot of guest {guest}
    -> {restore}. To see whether that snapshot is newer, on {holder}: zfs list -t snapshot -o name,creation
recover-stale | the best copy of guest {guest} is {copy}. The guest would lose whatever that copy lacks
    -> if you have a newer backup, {restore}
recover-failback | HA {would} move guest {guest} on to {target} before it starts it, and it would stay stopped: {target} {obstacles}
    -> to start it on {holder}, type in turn (ha-manager on a node with quorum): {commands:;}. Once {target} is ready, undo that with {undo:and}
recover-failback/slow | HA moves guest {guest} on to {target} before it starts it, which can take long: {target} {obstacles}
recover-failback/maintenance | {holder} is in maintenance mode, so HA would move guest {guest} on to {target}, which {obstacles}
    -> end the maintenance first, on a node with quorum: ha-manager crm-command node-maintenance disable {holder}; HA needs up to a minute for that. Then: {again}
recover/already | guest {guest} has its disks on {holder}: nothing to do
recover/test | guest {guest} would move from {node} to {copy}
recover/test-ha | HA would let go of guest {guest}, which would move from {node} to {copy}. Its HA state is {state}
recover/test-resume | guest {guest} has its disks on {holder}; its HA state would be {state} again
recover/test-receives | guest {guest} has its disks on {holder}; the unfinished replication into them would be ended
recover/done-receives | guest {guest} has its disks on {holder}; the unfinished replication into them was ended
recover/end-receives | end any unfinished replication of {guests:guest|guests} {guests:and}
refused-receives-ended | refused; only an unfinished replication was ended, which would have rolled a disk back
recover/wait-receives | ZFS on {node} to drop the unfinished replication
recover/receiving | it still receives into {disks:and}; see there: pgrep -af 'zfs rec'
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
recover/done | guest {guest} is on {holder} with its disks, and stopped
recover/done-ha | guest {guest} was recovered on {holder}, and its HA state is {state} again
recover/moving | guest {guest} was recovered on {holder}. HA is still moving it, and starts it afterwards: see ha-manager status
recover/partial | guest {guest} is on {holder}, and stopped. Remove {lacking:and} from it first: a disk that is only detached keeps its replication failing
recover/partial-kept | guest {guest} is on {holder}, and stopped. Copy {lacking:and} there first. Do not remove {lacking:it|them} from the guest: another node may have the data
recover/from | {summary}. It uses {copy}
recover/start | start it: {command}
"""  # noqa: E501
