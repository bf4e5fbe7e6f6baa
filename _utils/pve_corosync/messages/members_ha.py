"""Messages about HA's manager, and about guests and HA during a reboot."""

TEXT = """
ha-replica-missing | if their node fails, HA may start guests where their replica is missing or not kept up to date: {some:and} ({count} in all)
    -> for each guest, add or enable a replication job to those nodes, or keep it away from them with a strict HA rule
service-on | {service} on {nodes:or}
ha-manager-stuck | HA has no working manager (the last was on {node}), so it cannot start, move or recover guests
    -> if HA's services were stopped on purpose, start them on every node: systemctl start pve-ha-lrm; then on every node: systemctl start pve-ha-crm. Otherwise, on {place}: journalctl -u pve-ha-crm -n 20. If it says that a guest's configuration file does not exist, move the file back there
reboot-unread/watchdog | not known whether HA is armed on {members:and}, and resets {members:it|them} without quorum
    -> bring back {members:and} first: {salt-run:corosync.status}
reboot-fence | without quorum, HA resets {nodes:and} after 60 s
    -> to take HA out of service during the reboot: {salt-run:corosync.reboot {node} maintenance=True force=reboot-quorum}
reboot-guests | {guests} {guests:runs|run} on {node}, and {guests:stops|stop} with it
    -> move {guests:it|them}, on {node}: {moves}
reboot-guests/off | {guests} {guests:runs|run} on {node}, and {guests:stops|stop} with it; {off} {off:does|do} not start again by {off:itself|themselves}
reboot-guests/ha | {described:and} would be down during the reboot
    -> have HA move {guests:it|them} away first: {salt-run:corosync.reboot {node} maintenance=True}
reboot-ha/freeze | HA is disarmed: nothing would shut down {guests}, and the reboot would be a power cut for {guests:it|them}
    -> salt {minion} ha_manager.arm; then: {salt-run:corosync.ready {node}}
reboot-ha/ignore | HA is disarmed and has {guests} on {node}: the shutdown would not end before HA is armed
    -> salt {minion} ha_manager.arm; then: {salt-run:corosync.ready {node}}
reboot-ha/error | HA has {guests:and} in the state error, and would neither move {guests:it|them} nor shut {guests:it|them} down
    -> have HA shut {guests[0]} down, on {node}: ha-manager set {guests[0]} --state disabled
reboot-ha/remains | {guests:and} still {guests:runs|run} on {node}, although HA was asked to empty it
    -> repeat the command when {guests:it has|they have} stopped or left. To see HA's state: salt {minion} ha_manager.status
reboot-ha/stuck | HA cannot move {guests} to another node now: the shutdown of {node} would not end
    -> wait until HA has a manager and another node online. If that takes over two minutes: {salt-run:corosync.status}
reboot-ha/no-target | HA cannot move {guests} to another node, because {others:and} {others:is|are} in maintenance mode
    -> salt {minion} ha_manager.maintenance {others[0]} enable=False; then: {salt-run:corosync.ready {node}}
reboot-unmovable | {guests} cannot migrate, because of {obstacles:and}. HA would try for ever
    -> remove the obstacle, or shut the guest down; then: {salt-run:corosync.ready {node}}
reboot-unmovable/container | {guests} cannot migrate, because of {obstacles:and}. HA would stop the container and leave it down
reboot-unmovable/rules | HA may find no node that can take {guests}, and then the shutdown of {node} would not end
    -> to find out before the shutdown, let HA move the guests off {node} first: {salt-run:corosync.reboot {node} maintenance=True}
reboot-unmovable/maintenance | {node} is in HA's maintenance mode, but {guests:and} {guests:has|have} not left it
    -> if that lasts a minute, allow another node in HA's rules, or shut {guests:it|them} down; then: {salt-run:corosync.ready {node}}
reboot-unread/migration | Proxmox VE did not answer whether {guests:and} can migrate. If not, the shutdown of {node} would not end
    -> to find out before the shutdown, let HA move the guests off {node} first: {salt-run:corosync.reboot {node} maintenance=True}
reboot-stays | {service} stays on {place}: HA does not move it back to {node}
reboot-busy/moving | HA is moving {services}
    -> wait until that has finished: salt {minion} ha_manager.status
reboot-busy/incoming | a guest is migrating to {node}
    -> wait until that has finished; then: {salt-run:corosync.ready {node}}
ready-ha-armed | armed; {nodes:and} {nodes:keeps|keep} quorum, so no node is reset
ready-ha-disarmed | it is out of service while {node} is down
ready-ha-idle | no watchdog is active on the other nodes
ready-guests-none | none runs on {node}
ready-guests-maintenance | none runs on {node}, and HA keeps it free (maintenance mode)
ready-guests-migrate | HA moves {guests} away, and back afterwards
ready-guests-migrate/unchecked | HA will try to move {guests} away; the run reboots only if {unchecked:and}, which could not be checked, {unchecked:has|have} left too
ready-guests-restart | {text}. Each move restarts {guests:and}
guest/vm | VM {vmid} ({name})
guest/ct | container {vmid} ({name})
reboot/in-service | HA is in service on {node}
reboot/clear | have HA move its guests off {node}
reboot/empty | HA has no guests on {node}
reboot/until-empty | waiting for HA to empty {node}: {services}
reboot/stalled | HA has moved nothing off {node} for {seconds} s: {services}. Its rules may allow no other node
reboot/migration-failed | the migration of {service} off {node} failed: {error}
reboot/migration-failed/no-task | the migration of {service} off {node} failed: see journalctl -u pve-ha-lrm there
reboot/not-clear | HA has not begun
reboot/not-empty | HA still has guests on {node}: {services}
reboot/until-online | waiting for HA to end the maintenance of {node}
reboot/until-guests | waiting for the guests of {node} to run there again
reboot/online | HA has ended the maintenance of {node}
reboot/not-online | HA has not ended the maintenance of {node}: see ha-manager status
reboot/back | have HA move its guests back to {node}
reboot/maintenance | {node} is in HA's maintenance mode for its reboot (run {run}).
reboot/operators-maintenance | {node} was already in HA's maintenance mode, and stays in it
reboot-maintenance | {node} is still in HA's maintenance mode: its guests stay elsewhere
"""  # noqa: E501
