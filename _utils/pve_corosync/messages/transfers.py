"""Messages about disk imports, migrations, and the tasks that must end before the node names are moved."""

TEXT = """
import-orphaned | {node} still waits for the rest of {volume}, from a migration of guest {guest} that has ended. When that connection ends, Proxmox VE can destroy the volume of that name, even a newer one
import-orphaned/vm | a QEMU on {node} still waits for VM {guest}, from a migration that has ended. If HA recovers the VM there, it takes this QEMU for the VM, and does not start it
import-orphaned/vm-here | VM {guest} is down, although Proxmox VE shows it as running: its QEMU on {node} still waits for a migration that has ended. Without that QEMU, you or HA can start the VM
import-ended | {node} has ended the import of {volume}, whose migration no longer runs
import-ended/vm | {node} has ended the QEMU that waited for VM {guest}, whose migration no longer runs
    -> if VM {guest} is off and not under HA, start it
checks/orphaned | the cluster works, but the import of an ended migration endangers a guest
end-stalled/imports | ended the orphaned {volumes:import|imports} of {volumes}
volume-partial | {volume} on {node} is an incomplete copy, from a migration that was cut off
    -> to remove it, on {node}: pvesm free {volume}
watch-import | {what}
watch-import-ended | {node} has ended the orphaned import of {volume}, which could have rolled back or destroyed a disk of guest {guest}
    -> no action needed; {salt-run:corosync.status} names a half-written volume, if one is left
watch-import-ended/vm | {node} has ended the QEMU that an ended migration of VM {guest} had left there, and that kept the VM from starting on {node}
    -> if VM {guest} is off and not under HA, start it

# guests
migration/qmigrate | The VM may be down: its writes to local disks block
migration/vzmigrate | The container is stopped meanwhile
guest-locked | guest {guest} on {node} has the lock `migrate`, but no migration runs. It cannot be started, backed up or replicated
    -> if the VM also has a process on another node, stop that first, there: qm stop {guest} --skiplock --migratedfrom {node}. Then on {node}: qm unlock {guest}; if it is paused: qm resume {guest}
guest-locked/qm |
guest-locked/frozen | VM {guest} on {node} may be frozen, although Proxmox VE shows it as running. It has the lock `migrate`, but no migration runs
guest-locked/pct |
    -> on {node}: pct unlock {guest}
guest-lock-stale | guest {guest} on {node} has the lock `{lock}`, but no task runs there. It cannot be started, backed up or migrated
guest-lock-stale/qm |
    -> on {node}: qm unlock {guest}
guest-lock-stale/pct |
    -> on {node}: pct unlock {guest}
guest-lock-stale/qm-clone | guest {guest} on {node} is an unfinished copy: it has the lock `clone`, but no task runs there
    -> delete it and clone again; on {node}: qm destroy {guest} --skiplock
guest-lock-stale/qm-snapshot |
    -> on {node}: qm unlock {guest}; then delete the snapshot that has a `snapstate` in its file: qm delsnapshot {guest} NAME --force
guest-lock-stale/pct-snapshot |
    -> on {node}: pct unlock {guest}; then delete the snapshot that has a `snapstate` in its file: pct delsnapshot {guest} NAME --force
packages-unfinished | dpkg has left {count} {packages:package|packages} half installed on {node}, such as {some}
    -> before its next reboot, on {node}: dpkg --configure -a; apt-get -f install
guests-not-started | {guests:guest|guests} {guests:and} on {node} {guests:is|are} still off: /etc/pve went away while the node was starting its guests
    -> pvesh create /nodes/{node}/startall --vms {ids}

# the wait before the names move
await-tasks | wait for {what:and}
awaited-tasks | waited for {what:and}
awaited/migration | the migration of guest {guest} from {node}
awaited/startall | the start of the guests on {node}
awaited/task | the task {type} on {node}
awaited/packages | {task} on {node}
names-to/busy | stopped during the wait for running tasks
names-to/outdated | the names stay, because the cluster has changed to layout {layout} during the wait; apply the state again
tasks-running | after {seconds} s, the move still waits for {what:and}, which a restart of pve-cluster could break: {tasks}
    -> when that has ended, repeat the command. To move the names anyway, add {add:force=tasks-running}
tasks-running/state | apply the state again when that has ended, or give it force: tasks-running
tasks-running/ignored | the names move without further waiting for {what:and}, which has taken over {seconds} s
    -> {salt-run:corosync.status} names the guests that stay off
task-at-risk | {what} on {node} was running when pve-cluster restarted, and may have failed
    -> when it has ended, read its log on {node}: pvenode task log '{task}'. After an error or a warning, look for guests that are still locked, paused or off; {salt-run:corosync.status} names the locks
task-at-risk/disk-move |
    -> read its log on {node}: pvenode task log '{task}'. If it has failed, VM {guest} may be writing to a deleted disk. Then save its data from inside the VM before you stop or migrate it
task-name | the task {type}
task-name/guest | the task {type} of guest {guest}
tasks-at-restart | these tasks were running, and may have failed: {tasks}

# a job between two tries
replication-waiting | job {job} on {node} waits for its next try {when}
    -> no action needed; to run it now: {command}
next-try/at | at {time}
next-try/pending | within a minute
checks/waiting | {good} of {count} checks are OK; replication waits for its next try {when}
"""  # noqa: E501
