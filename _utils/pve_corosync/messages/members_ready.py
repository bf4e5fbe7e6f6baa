"""Messages about the readiness of a node for a reboot, and the reboot."""

TEXT = """
# what stands against it
reboot-silent | {node} does not answer
    -> look at its console; then: salt {minion} test.ping
reboot-silent/error | {node} does not report its state: {error}
    -> salt {minion} service.restart salt-minion
reboot-silent/slow | {node} is up, but does not report its state: {error}
    -> repeat the command when its load has fallen: salt {minion} status.loadavg
reboot-silent/no-code | {node} lacks the pve-corosync modules: {error}
    -> {sync:{minion}}
reboot-unread | {node}: {part} could not be read: {error}
    -> correct that, then: {salt-run:corosync.ready {node}}
reboot-unread/member | {members:and} {members:is|are} a member and {members:does|do} not answer: not known whether {members:it keeps|they keep} quorum while {node} is down
    -> salt -L {target} test.ping
reboot-unread/writes | not known whether {members:and} can write to /etc/pve: {error}
    -> repeat the command. If the error stays, on {members[0]}: journalctl -e -u pve-cluster -u salt-minion
reboot-unread/start | {why}
reboot-writes | writes to /etc/pve hang on {nodes:and}
    -> {salt-run:corosync.status}
reboot-writes/unwritable | /etc/pve is not writable on {nodes:and}
reboot-writes/unstable | Corosync sends on an unstable network, so the others may lose quorum while {node} is down
reboot-quorum | {nodes:and} would lose quorum while {node} is down: {votes} of {needed} votes
    -> {salt-run:corosync.status}
reboot-quorum/two | {nodes:and} would lose quorum while {node} is down: {votes} of {needed} votes
    -> add corosync:device to the pillar (nodes.md in the manual), then: {salt-run:corosync.device}
reboot-quorum/device | {nodes:and} would lose quorum while {node} is down: {votes} of {needed} votes
    -> {salt-run:corosync.device}
reboot-quorum/away | {away:and} {away:is|are} offline; without {node}, too, {nodes:and} would lose quorum: {votes} of {needed} votes
    -> bring back {away:and} first: {salt-run:corosync.status}
reboot-quorum/mute | the quorum device gives no vote; {nodes:and} would lose quorum while {node} is down: {votes} of {needed} votes
reboot-quorum/last | after the reboot, {node} would have no quorum without {away:and}, so no guest would start
    -> bring {away:and} back first
reboot-quorum/none | no node has quorum: no guest would start on {node} after the reboot
reboot-replication | replication of {jobs} failed or never ran: if {node} does not come back, its replica is old
    -> salt {minion} pvesr.run {jobs[0]}
reboot-replication/old | job {jobs[0]} is due and has not run. If {node} does not come back, its replica is {age} old
reboot-unread/ceph | not known whether Ceph can do without {node}: {error}
    -> check its monitors and its manager, on {node}: ceph status
reboot-ceph | Ceph cannot do without {node} now: {refusals:;}
    -> on {node}: ceph health detail
reboot-ceph/monitor | Ceph still counts {monitors:and}, which {monitors:does|do} not answer
reboot-ceph/settling | an OSD went up or down in the last {seconds} s, and Ceph's answer may be out of date
    -> wait {seconds} s, then: {salt-run:corosync.ready {node}}
reboot-storage | {node} serves the storage {storage}. Guests of {nodes:and} that use it would hang during the reboot
    -> shut them down or move their disks; then add {add:force=reboot-storage}
reboot-start | {node} would not come back from a reboot as before: {why}
    -> {salt-run:corosync.apply {layout}}
reboot-start/key |
    -> correct or remove {key} {in_file}
reboot-busy | run {runs} is under way
    -> wait until that has finished: salt-run corosync.journal
reboot-busy/tasks | a reboot ends what runs on {node}: {tasks}
    -> wait until that has finished: salt {minion} pve_node.tasks
reboot-busy/packages | packages are being installed on {node}: {programs}
    -> wait until that has finished; then: {salt-run:corosync.ready {node}}
reboot-busy/unfinished | {what}, so it may not boot
    -> on {node}: dpkg --configure -a; apt-get -f install
reboot-master | this Salt master runs on {node}, so the reboot would stop this command too
    -> leave {node} out, and reboot it by hand as the last one: {salt-run:corosync.ready {node}} --out=json | grep '"result": "ready"' && systemctl reboot
reboot-master/guest | this Salt master is {guest} on {node}. It would stop with the node, and the run with it
    -> move it first, on {node}: {moves}
reboot-unchecked | the state of the shared storage {storages:and} is not known. If it is replicated between the nodes, as DRBD is, it must be in sync
    -> check the storage before you reboot the next node
reboot-unchecked/next | the shared storage {storages:and} cannot be checked. If it is replicated between the nodes, as DRBD is, {node} may have the only current data after the reboot of {previous}
    -> check that it is in sync, for DRBD with drbdadm status; then: {salt-run:corosync.reboot {node}}
# what does not
ready-master | this Salt master is {guest}, and stops with the node
ready-master/moves | this Salt master is {guest}, which HA migrates live
ready-unchecked | whether {guests:and} really {guests:leaves|leave}, and {guests:runs|run} on another node. This command checks that: {command}
ready-quorum | {nodes:and} {nodes:keeps|keep} it with {votes} votes, {needed} are needed
ready-quorum/nobody | no other node has quorum together with {node}
ready-replication-none | no job
ready-replication | {job} last ran {age} ago
ready-ceph | it can do without {daemons:and}
ready-ceph/none | no OSD, monitor or metadata server is up on {node}
ready-backups | {node} serves {storage}, so backups to it fail during the reboot
ready-start | its corosync.conf is current
ready-links | {networks} up
ready-links-spare | down: {networks}; every pair has another link
ready-network-down | WARNING: {network} is down; it is used by {users:and}
ready-links-down | down: {networks}
ready-work | none
# the answer
ready-yes | {first} may be rebooted now
ready-no | NOT YET: {later:and} may not be rebooted now
ready-all | each node may be rebooted, one at a time: {first[0]} first
ready-some | {first[0]} may be rebooted now; NOT YET: {later:and}
ready-skipped | {summary}. Skipped and NOT checked: {skip:and}
# a run
reboot | reboot {node}
reboot/wait | waiting for {node}, at most {minutes:g} min
reboot/refused | systemd refuses to reboot {node}: {why}
reboot/not-begun | {node} was not rebooted: it still answers from the same boot after {seconds} s
reboot/not-asked | {node} was not rebooted: {error}
reboot/outage | the network failed during the reboot: {status}
reboot/no-member | {node} has not rejoined the nodes that have quorum
reboot/away | {node} did not come back within {minutes:g} min: look at its console
reboot/ceph-wait | waiting for Ceph on {node}: {why}
reboot/ceph-unknown | noout could not be set for {node}: {error}
reboot/ceph-noout | set noout on {osds}
reboot/ceph-unset | remove noout from {osds}
reboot/ceph-back | {daemons:and} up again
reboot/ceph-down | Ceph is not back on {node}: {missing}
ceph-noout/left | the run has set noout on {osds:and} of {node}, so Ceph does not replace their data
reboot/until-replicated | waiting for replication on {node}: {jobs:and} {jobs:is|are} due
reboot/unknown-storage | not known which storages are active on {node}: {error}
reboot/unknown-interface | not known which interfaces work on {node}: {error}
reboot/unknown-guest | not known which guests run on {node}: {error}
reboot/unknown-service | not known which guests of HA run: {error}
reboot/unknown/force | {text}. To reboot without waiting for them, add {add:force=reboot-unread}
reboot/unreachable | {node} does not answer
reboot/as-before | what worked before works again
reboot/until-as-before | waiting for what worked before: {missing}
reboot/lost | not as before the run: {missing}. To continue anyway, add {add:force=reboot-lost}
reboot/lost-service | HA has {name} in the state {state}
reboot/lost-service/error | {name} ran, and HA now has it in the state error (see its start task; then: ha-manager set {name} --state disabled)
reboot/lost-guest | guest {name} has not started on {node}
reboot/lost-storage | the storage {name} is inactive on {node}
reboot/lost-interface | {name} on {node} has {now} of its {before} {before:card|cards} with a carrier
reboot/lost-network | {name} is not up between all nodes
reboot-lost | not as before the run: {missing}
    -> correct it; then: {salt-run:corosync.status}
reboot/undo | undoing what the run has changed
reboot/undo-failed | could not undo it: {error}
reboot/left | {text}. To undo it: {command}
reboot/started | {node} has started
reboot/member | {node} is a member again
reboot/replicate | replicate {job} to {node}
reboot/checks | all checks after the reboot of {node}
reboot/state | {text}: {left}
reboot/state-good | {text}: yes
reboot/not-as-before | {node} is up, but after {seconds:g} s not as before: {left}
reboot-earlier | {node} was rebooted by the run that was interrupted
rebooted | {nodes} rebooted; all checks passed
rebooted/only | {nodes} rebooted
rebooted/disarmed | {summary}. HA is still disarmed: {command}
rebooted/open | {nodes} rebooted; failed checks: {items}
rebooted/none | all checks passed
rebooted/back | all nodes are back
rebooted/unchecked | {summary}; not every storage and guest of {nodes:and} could be checked
rebooted/earlier | {summary}; {nodes:and} {nodes:was|were} rebooted by the interrupted run, and not again
rebooted/some | {summary}. Rebooted before: {nodes}
"""  # noqa: E501
