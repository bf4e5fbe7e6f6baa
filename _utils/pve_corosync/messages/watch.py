"""Messages about the decisions of the watch."""

TEXT = """
# why it acts
cause/quorum | {cause}; no quorum
cause/quorum-of | {cause}; no quorum on {nodes:and}
cause/stalls | {cause}; writes stall
cause/may-stall | {cause}; Corosync is using that network
cause/fixed-users | {cause} (no failover can move {users:and})
cause/no-link | some nodes have no link in common
cause/change-due | a change is due
cause/half-way | the move to {layout} was interrupted
cause/links-only | the links of {layout} are active, the rest of the move is not finished

# it cannot decide now
watch-planned | layout {layout} is active {planned}; the cluster stays there
watch-paused | paused for {seconds:duration} more
    -> {salt-run:corosync.watch resume=True}
watch-run-under-way | a run is under way on {nodes:and}
watch-run-under-way/master | a run is under way on this master
watch-run-under-way/other-master | the watch of another master has changed the links, and may still be at work
watch-silent/skipped | there is no quorum without {nodes:and}, which {nodes:is|are} skipped
    -> {salt-run:corosync.status}
watch-silent/upgrade | an upgrade of pve-corosync is under way on {nodes:and}: the watch checks again
    -> {salt-run:corosync.status}
watch-silent | {nodes:and} {nodes:does|do} not answer: offline, or unreachable from the master
    -> bring {nodes:it|them} back; to continue without {nodes:it|them}, add {nodes:it|them} to corosync:skip in the pillar
watch-daemon | Corosync does not answer on {nodes:and}
    -> {salt-run:corosync.status}
watch-busy | Corosync is busy on {nodes:and}; checking again
watch-disagree | {nodes:and} report different states of link {link}; checking again
watch-fresh | {cause}; Corosync on {node} started only {age:g} s ago
watch-fresh/unknown | {cause}; the uptime of Corosync on {node} is unknown
    -> {salt-run:corosync.status}
watch-booting | {cause}; {nodes:and} {nodes:has|have} just booted, so the watch waits {time} more for the rest to come up, unless you fail over
    -> {salt-run:corosync.status}
watch-second-look | {cause}; checking again before any change
watch-back-off | {cause}; next try in {seconds:.0f} s

# it moves the cluster
watch-failover | {cause}; failing over to {layout}
watch-go-on | {cause}; moving to layout {layout}
watch-home | {cause}; failing back to {layout}

# it changes the strict ping settings of leave_lossy_links
watch-lift-timers | {cause}; removing the strict ping settings from link {links}, so that a few lost pings cannot take down the last link
watch-lift-timers/again | finishing the change of the ping settings of link {links}
watch-timers-wait | {networks:and} {networks:is|are} up again; the strict ping settings return to link {links} in {time} if that lasts
watch-restore-timers | {networks:and} {networks:has|have} been stable; restoring the strict ping settings on link {links}
watch-restore-timers/again | finishing the change of the ping settings of link {links}
watch-refused/timers | the strict ping settings could not be changed: {why}
watch-refused/ssh | nothing was changed, and the watch does not try again, because each refused login can earn a ban
    -> when SSH is mended: {command}
timers/changed | the strict ping settings are changed (config_version {version})

# it brings back a skipped node
watch-stop | {cause}, so no node can write; stopping Corosync on {nodes:and}
watch-stop/done | {cause}, and no failover helped. The watch has stopped Corosync on {nodes:and}, so that the other nodes can write, if need be after a failover. If HA is active on {nodes:and}, it resets {nodes:it|them} within a minute, and restarts {nodes:its|their} HA guests elsewhere
    -> repair the network; the watch then starts Corosync on {nodes:and} again
watch-stop/in-vain | {cause}, and no node can write. A stop of Corosync on {nodes:and} did not help, and was undone
    -> see what to do: {salt-run:corosync.status}
watch-stop/unconfirmed | {cause}, and no node can write. The watch has tried to stop Corosync on {nodes:and}, and does not know whether it runs now
    -> see what to do: {salt-run:corosync.status}
watch-rejoin | {node} can rejoin; starting its Corosync with the current corosync.conf
watch-rejoined | {node} is a member again
watch-synced | {nodes:and} had missed an upgrade of pve-corosync, and now {nodes:has|have} the master's version
watch/rejoined | {node} has rejoined
watch-refused/rejoin | {node} could not rejoin: {why}
    -> {salt-run:corosync.status}

# it leaves that to the operator
watch-blocked | the watch cannot act: {why}
    -> {salt-run:corosync.status}
blocker/silent | {nodes:and} {nodes:does|do} not answer the master, so a failover would leave {nodes:it|them} without quorum
blocker/outage | it cannot end this outage
blocker/minority | without {nodes:and}, no failover can bring a majority together
watch-only-tells | {cause}; report only, as corosync:watch:failover is not set
    -> {salt-run:corosync.status}
watch-nothing-left | {cause}; layout {layout} is active already
    -> {salt-run:corosync.status}
watch-nothing-left/skipped | {cause}; no failover can move a node that is skipped
watch-nothing-left/no-layout | {cause}; no failover would help
watch-nothing-left/unencrypted | {cause}; encryption is off, so the watch adds no link on a public network
watch-same-network | {cause}; layout {layout} needs the same network
    -> {salt-run:corosync.status}
watch-same-network/unstable | {cause}; layout {layout} prefers {network}, which is no better
watch-too-many | {cause}; {used} failovers in 24 hours, and beyond {most} the watch fails over only if writes stop
watch-between | no layout of the pillar is active
    -> {salt-run:corosync.plan}
watch-between/names | the links of layout {layout} are active, but some node names are on {networks:and}, which the watch cannot test
    -> {salt-run:corosync.status}
watch-between/astray | the links of layout {layout} are active, but node names are still on {networks:and}
    -> {salt-run:corosync.status}
watch-by-hand | layout {layout} was set manually, so the watch does not fail back
    -> to fail back: {salt-run:corosync.failback}
watch-unseen | cannot see when {networks:and} {networks:is|are} repaired: layout {layout} has no link there, and a ping shows nothing
    -> add a link over {networks:and} to corosync:layouts:{layout}:links
watch-home-ready | {networks:and} {networks:is|are} up again
    -> {salt-run:corosync.failback}
watch-ha | the change may cost {loss:g} s of quorum, and the HA watchdog is active on {nodes:and}: HA must be disarmed first
    -> {salt-run:corosync.status}, then act manually
watch-ha/late | the change may cost {loss:g} s of quorum, and the HA watchdog on {nodes:and} resets the node in {left:g} s

# nothing to do
watch-healthy | layout {layout} is healthy; no action needed
watch-backup-dead/slight | {cause}; the watch does not fail over for that alone
    -> {salt-run:corosync.status}
watch-backup-dead/congested | {cause}; only single packets are lost, and writes work
    -> {salt-run:corosync.status}
watch-backup-dead/used | {cause}; this stops {users:and}
    -> {salt-run:corosync.status}
watch-backup-dead | {cause}; the cluster does not need it
    -> repair the network; the link comes back by itself
watch-healing | {networks:and} {networks:is|are} up again; the cluster can fail back in {time} if that lasts ({rule})
watch-healing/unstable | {cause}; layout {layout} stays
watch-healing/dead | {networks:and} {networks:is|are} still down between some nodes; layout {layout} stays

# mails
mail-move/failover | The watch has failed over to layout {layout}.
mail-move/home | The watch has failed back to layout {layout}.
mail-move/given-up | The watch has given up the move to layout {layout}.
mail-move/failing | The watch's move to layout {layout} keeps failing.
mail/report | The run, step by step: {salt-run:corosync.report}
mail/blocked | the state of {cluster} is not known: the checks of the watch fail
mail/next | Next, on the Salt master: {salt-run:corosync.status}
mail/unchecked | cluster {cluster}: the watch has stopped checking
mail/unchecked/text | The Salt master has not checked {node} for {seconds:duration}. If a network fails, no failover may follow.
mail/unchecked/next | Next, on the Salt master: systemctl status salt-master; {salt-run:corosync.watch_look cluster={cluster}}
mail/unchecked/no-code | A sync has deleted pve-corosync from {node}. Next, run its setup again on the Salt master; see upgrade.md in the manual. If you have uninstalled it, type on each node: systemctl disable --now pve-corosync-watch-alarm.timer
mail/checked | cluster {cluster}: the watch checks again
mail/checked/text | The Salt master has checked {node} again.
mail/checked/next | Next, on the Salt master: {salt-run:corosync.status cluster={cluster}}
watch-certificates/new | the certificate is new on {nodes:and}
    -> give the new fingerprint to clients that pin it, such as Datacenter Manager: pvenode cert info
watch-certificates/restored | the fingerprint has changed on {nodes:and}, where an earlier certificate is back
    -> give the current fingerprint to clients that pin it, such as Datacenter Manager: pvenode cert info
watch-no-sendmail | {nodes:and} {nodes:has|have} no sendmail, and can only log the mails of the watch
    -> for the mails of the watch, install postfix on {nodes:and}, or set corosync:watch:mail to false
watch-no-timer | {nodes:and} would send no mail if the watch stopped
watch-timer/installed | {unit} runs
watch-timer/removed | {unit} is not installed
watch-timer/test | {unit} would be {change}

# the master
master-inside | the Salt master runs on {node}, so HA may reset it in the middle of a failover
    -> move the master out of the cluster: docs/install.md
master-inside/guest | the Salt master is guest {guest} of this cluster: without quorum it cannot start, and HA may reset its node
master-disk-low/space | the Salt master has only {percent} % of the space free in {folder}; with a full disk, it runs no check and no failover
    -> free some disk space on the master: df -h {folder}
master-disk-low/inodes | the Salt master has only {percent} % of the inodes free in {folder}; without any, it runs no check and no failover
    -> find and delete many small files on the master: df -i {folder}

# the watch itself
watch/armed | armed: {used} of {most} failovers in 24 hours
watch/limit | armed: {used} of {most} failovers in 24 hours, so it fails over only if writes stop
watch/blocked | BLOCKED: {why}
watch/boot-grace | After a boot, the watch waits {time} more for switches and nodes. {verdict}, if you cannot wait:
watch/holds | The watch fails over by itself in {time}. {verdict}, if you do not want to wait:
watch/begins | The watch is about to fail over. {verdict}, if you do not want to wait:
watch/running | {cluster} {quorum}, and the watch has been at work{since} (run {run}). Its progress:
watch/at-work | You need not type anything. {verdict}
watch/no-failover | report only; to arm it, set corosync:watch:failover
watch/also-paused | paused for {seconds:duration} more, and {text}
watch/paused | paused for {seconds:duration} more, until {time}. Resume: {salt-run:corosync.watch resume=True}
watch/off | off: the pillar has no corosync:watch
watch/silent | SILENT: {text} -> {remedy}
watch/last | {ago} ago: {why}{remedy}
watch/last-waits | {ago} ago: waiting for the time of the failback
watch/remedy |  -> {remedy}
watch-unchecked | the last check of the watch ended {ago} ago; it would miss an outage
    -> to see why the checks fail: {salt-run:corosync.watch_look}
watch-unchecked/never | events arrive, but no check of the watch has ended yet; it would miss an outage
watch-unchecked/node | the watch has not checked {node} for {ago}; it would miss an outage
    -> on the master: systemctl status salt-master; {salt-run:corosync.watch_look}
watch-unheard | no beacon events received from {nodes:and}{time}
    -> have {nodes:and} report to the watch: salt -L {minions} state.apply corosync.watch
watch-unheard/never | the watch cannot act yet: no beacon event has reached the master
    -> for the beacon: salt -L {minions} state.apply corosync.watch; for the reactor, on the master: salt-call --local corosync_master.setup L@{minions}
watch-unheard/all | no beacon events received from {nodes:and}{time}; the watch would miss an outage
    -> salt -L {minions} state.apply corosync.watch; if that changes nothing, correct `reactor` in the master's configuration and restart salt-master
"""  # noqa: E501
