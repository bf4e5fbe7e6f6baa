"""Messages about disk imports, migrations, and the guests that an interrupted task has left behind."""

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
volume-partial/replica | a failed migration of VM {guest} from {node} may have left its replica half written, and HA would boot that if {node} died
    -> the next replication repairs it; to start that now: {salt-run:corosync.replicate}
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
reload-owed | {service} still needs a reload, which must wait for {programs:and}. Repeat the command when the packages are installed
packages-unfinished | dpkg has left {count} {packages:package|packages} half installed on {node}, such as {some}
    -> before its next reboot, on {node}: dpkg --configure -a; apt-get -f install
guests-not-started | {guests:guest|guests} {guests:and} on {node} {guests:is|are} still off: /etc/pve went away while the node was starting its guests
    -> pvesh create /nodes/{node}/startall --vms {ids}

# a migration after a planned failover
migration-on-old-network | the migration of guest {guest} from {node} still uses {networks:and}
    -> keep {networks:and} up until it has ended; on {node}: pvenode task status '{task}'
migration-on-old-network/unknown | the migration of guest {guest} from {node} is running, and may still use {networks:and}

# a job between two tries
replication-waiting | job {job} on {node} waits for its next try {when}
    -> no action needed; to run it now: {command}
next-try/at | at {time}
next-try/pending | within a minute
checks/waiting | {good} of {count} checks are OK; replication waits for its next try {when}
"""  # noqa: E501
