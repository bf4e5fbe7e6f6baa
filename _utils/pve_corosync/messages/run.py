"""Messages of runs: results, next commands and progress."""

TEXT = """
# a run to a layout
run-broken | the run stopped on the master: {error!r}; its journal: {journal}
    -> correct the cause, then: {again}
back-not-ready | {node}: {error}
    -> on {node}: systemctl status pve-corosync-back.timer
back-not-ready/none | no layout can describe the links that run now, so the nodes could not roll back to them
    -> leave out confirm: {again}
back-not-ready/unarmed | this run had no rollback, because no layout can describe the links that ran before
    -> check the result: {salt-run:corosync.status}
previous-links | the previous links of {layout}
halves-unsaved | {node} could not save its /etc/pve: {error}
    -> salt {minion} pmxcfs.save {run}; nothing was merged
halves-lost | {node} lost files when the /etc/pve of {survivor} replaced its own: {first}
    -> on {node}: ls -R {folder}/pve shows the old files; copy back what you need, one file at a time
file-older | {nodes:and} {nodes:has|have} an older corosync.conf, with which Corosync exits when it connects to the other nodes
    -> once {nodes:it is|they are} back: {again}
why-back | {lost:and} lost quorum
why-back/join | {nodes:and} stalled all writes
why-back/writes | writes failed over the new link
guards-kept | The write guard on {nodes:and} was not ended, and may still undo the change: {error}. To end it, type there: salt-call --local corosync.disarm_back
writes-unguarded | {nodes:and} ran no write guard during the change: {error}
    -> check the result: {salt-run:corosync.status}
edit-waits | the pillar's edit is not applied, because the cluster has failed over to {layout}
    -> the failback applies it, once the network is repaired: {failback}
edit-stays | an edit is left for the failback
network-relapsed | {network} failed during the change to {layout}
    -> see what to do: {salt-run:corosync.status}
node-lost | {nodes:and} went offline during the run, which is not a network failure; nothing was rolled back
    -> once {nodes:it is|they are} back, see what is left to do: {salt-run:corosync.status}
run-outage | a network failed during the run: {faults:;}
    -> see what to do: {salt-run:corosync.status}
stepped-back | no node could write after {nodes:and} had joined, so Corosync was stopped there
    -> repair the network of {nodes:and}, then: {salt-run:corosync.status}
stepped-back/in-vain | no node could write after {nodes:and} had joined; a stop of Corosync there did not help, and was undone
    -> see what to do: {salt-run:corosync.status}
stepped-back/unconfirmed | no node can write since {nodes:and} joined; Corosync was to be stopped and started again there, and is in an unknown state
    -> see what to do: {salt-run:corosync.status}
step-back/stop | no node can write: stopping Corosync on {nodes:and}
step-back/start | that did not help: starting Corosync on {nodes:and} again
step-back/restore | restoring the previous corosync.conf on {nodes:and}
went-back | {cause}, so the run was rolled back to {target}
    -> see why: {again}
back-failed | {cause}, and the rollback to {target} failed: {why}
    -> try again: {again}
back-failed/edited |
    -> undo the edit in the pillar, then: {again}
layout-not-reached | failed checks: {items}
    -> compare what is seen and expected in the checklist
layout-not-reached/unasked | no check could be made
check-by-hand | no run can repair the check '{item}': {seen}

# its summaries
broken-off | broken off
ha-left | {summary}; HA is still disarmed
layout-is-reached | the layout is active
no-way-back | no rollback is possible; nothing was changed
died-before | a network went down before anything was changed
unsaved | a node could not save its /etc/pve; nothing was changed
refused-later | refused, but the changes of the earlier {phases:phase|phases} ({phases}) stay
node-refused | a node refused; nothing was changed
stopped-in-step | stopped in step {number} of {count}
stopped-in-step/quorum | quorum is back; stopped in step {number} of {count}
also-went-back | {summary}; rolled back to {target}
way-back-failed | {cause}, and the rollback to {target} failed
steps-done-not-true | all steps are done, but some checks failed
unchanged-not-true | nothing was changed, but some checks failed
reached-already | already active (config_version {version}), nothing was changed
goes-on | compare what is seen and expected in the checklist; the same command continues
confirmed | the rollback to {layouts} is cancelled
confirmed/none | no rollback is pending; to see the active layout: {salt-run:corosync.status}
confirmed/not | not every node received the confirmation; if one node rolls back, the whole cluster does

# any run
layout-not-in-force | a restart keeps the active layout, but no layout of the pillar is active on all running nodes; there are: {allowed}
    -> name one: {restart}; or without a restart: {apply}
layout-not-in-force/member | {node} is a member, but the cluster's links match no layout, as after a failover without it
    -> first run the command that {salt-run:corosync.status} names
device-failed | {error}
    -> correct it, then repeat: {go-on:{again}}
rebuild-failed | {error}
    -> correct it, then repeat: {go-on:{again}}
remove-failed | {error}
    -> correct it, then repeat: {go-on:{again}}
reboot-failed | {error}
    -> correct it, then repeat: {go-on:{again}}
run-under-way/displaced | this run was stopped to let a failover or an operator's command run first
    -> see {salt-run:corosync.status}, then run this command again
resume-displaced | when that has ended, resume: {go-on:{again}}
stopped-after | stopped after {count} {count:step|steps}
no-answer | unexpected answer: {value!r}
abandoned | not waited for: the run has stopped
leftover/wait | waiting for the end of {work:and}
leftover/unfinished | no longer waiting for {work:and}
leftover/job | {function} on {node}
leftover/reboot | the reboot of {node}
not-waited-for | not waited for, as {writer} did not write the cluster file
act | {text}: {nodes}
act/under-way | {text} on {nodes}
step-under-way | step {number}, {text}
step-of-procedure | {act}: {text}
taking-over | taking over from {runs}
locks-kept | the locks of the nodes could not be released: {error!r}
released-unknown | cannot tell whether HA was left disarmed: {error!r}
no-answer-yet | still waiting for {nodes:and}
no-answer-yet/task | still waiting for {nodes:and} to {task}
no-answer-yet/slow | {nodes:and} {nodes:has|have} not answered yet
still-at-work | still working: {nodes}

# what a node is waited for, by the function that it runs
task/corosync.exit_facts | test SSH, certificates, replication and storages
task/corosync.facts | report Corosync's state
task/corosync.ping | ping the other nodes
task/corosync.ready_facts | check guests, storages and HA
task/corosync.refresh_services | reload the Proxmox VE services
task/corosync.stage | check the new corosync.conf
task/corosync.step | load the new corosync.conf
task/corosync.storage_states | check the storages
task/corosync.time_write | finish a test write to /etc/pve
task/pmxcfs.save | save a copy of /etc/pve
task/pmxcfs.wait_writable | finish a test write to /etc/pve
task/pve_certs.facts | read the certificates
task/pve_certs.update | renew the node certificate
task/pve_firewall.admit | open the firewall for the links
task/pve_node.data_network | update datacenter.cfg
task/pve_node.names | move the node names in /etc/hosts
task/pve_node.publish_address | publish the new address
task/pve_probe.links | test the network for lost packets
task/pvecm.add | join the cluster
task/pvecm.updatecerts | update the SSH host keys
task/pvesr.run | run a replication job
task/pvesr.end_stalled | end the replications that hang
task/pvesr.run_all | run the replication jobs
task/saltutil.refresh_pillar | refresh the pillar

# the exit checklist, and what to type next
checks | all {count} checks passed
checks/by-hand | {good} of {count} checks are OK; repair by hand: {items}
by-hand/key | correct or remove {key} {in_file}
by-hand/ha-unit | salt {minion} service.start {unit}
by-hand/ha-enable | salt {minion} service.enable {unit} unmask=True && salt {minion} service.start {unit}
by-hand/ha-arm | unless somebody is working on HA: salt {minion} ha_manager.arm
by-hand/drop-job | on {node}: pvesr delete {job} --force 1
by-hand/replication | wait for the jobs' next scheduled attempt, or run them now: {command}
by-hand/migration | correct the network in /etc/pve/datacenter.cfg: each node needs exactly one address in it
checks/failed | {bad} of {count} checks failed
checks/unknown | {unknown} of {count} checks are unknown
checks/both | {bad} of {count} checks failed, {unknown} are unknown
checks/outage | the layout is in place, but the cluster does not work
checks/silent | {summary}; {nodes} could not be asked
failover-active | the failover to {layout} is active, so the checks of {wanted} cannot pass
next-other-layout | {layout} is active: {command}
next-work | go on:   {go-on:{command}}
next-look | look:    {command}

item-is | {item}: {seen}
nodes-allowed | ; allowed: {nodes}

# why one node cannot prove that there is nothing to do
unproved-name | this node is {name}, not {own}
unproved-name/none | this node has no name, not {own}
unproved-stopped | Corosync does not run, or does not report its state
unproved-busy | a run is under way
unproved-layout | the configuration names another layout than before
unproved-skip | the pillar skips {nodes:and}
unproved-note | the other nodes have not been checked since the members, key, links, names or migration network changed
unproved-files | the local file and the cluster file differ
unproved-links | corosync.conf does not have the layout's links
unproved-reload | Corosync refused its file
unproved-runtime | Corosync runs other links
unproved-address | no interface has the address of link {link}
unproved-link | link {link} to {node} is not connected
unproved-primary | this node's name is not on {network}
unproved-members | members are [{members}], not [{ids}]
unproved-cluster | .members is of another cluster, or not quorate
unproved-version | .members has version {version}
unproved-online | .members shows {node} offline

# a plan
plan-in-short | {count} {count:step|steps}, {loss}
plan-in-short/part | {count} {count:step|steps}, {loss}; they do not reach the layout yet
plan-in-short/empty | nothing to do, version {version}
loss | {seconds:g} s without quorum expected
loss/none | no loss of quorum expected
quorum-may-go | quorum may be lost until step {step}
quorum-may-go/some | {nodes:and} may lose quorum until step {step}
quorum-gone | quorum returns after step {step}
quorum-gone/some | {nodes:and} {nodes:has|have} no quorum until step {step}
next-do-it | do it: {command}
quorum-without-device | as expected, without the vote of the quorum device

# HA around a run
ha-guard/refuse | {why}
    -> first: {salt-run:corosync.status}
ha-guard/note | {node} could not note that HA has to be armed again: {error}
    -> correct it, then repeat the command
ha-guard/release | {text}: {node}: {error}
ha-not-in-service | HA is still disarmed: {text}: {node}: {error}
ha-not-in-service/error | HA may still be disarmed: {error!r}
ha-not-in-service/away | HA stays disarmed, because it would fence nodes that are not back ({away:;})
ha-not-in-service/leftover | HA stays disarmed, because {work:and} {work:has|have} not ended
ha-after-leftover | once that has ended: {command}
ha-inherited | an aborted run left HA disarmed
ha-inherited/then | an aborted run left HA disarmed; it is armed again at the end
ha-in-the-way | HA prevents this run; nothing was changed
ha-not-released | HA could not be disarmed; nothing was changed
ha-maybe-released | HA may still be disarmed: {commands:;}
ha-to-do | {text}; do: {remedy}
ha-armed | armed on {nodes:and}; the cluster may be without quorum for {seconds:g} s, so HA is disarmed first and armed again at the end
ha-armed/unknown | armed on an unknown node; the cluster may be without quorum for {seconds:g} s, so HA is disarmed first and armed again at the end
ha-idle | nothing to do
ha-short | stays armed ({armed}): no loss of quorum is expected, and HA resets no node within {safe} s
ha-live | quorum is lost already while HA is armed on {armed}: nothing can be disarmed without quorum, and the plan brings it back at once, so it is carried out without delay (HA resets a node after {fence} s)
ha-live/stalls | writes stall while HA is armed on {armed}: HA cannot be disarmed, so the plan is carried out without delay (HA resets no node within {safe} s of the fault)
ha-unused | HA is not in use: no watchdog is active and no resource is configured, so {loss:g} s without quorum are safe
ha-closed | HA resources are configured, but no watchdog is active on any node: {loss:g} s without quorum are safe
ha-lost | there is no quorum
ha-lost/cut | {nodes} has no quorum
ha-lost/stalls | writes stall
ha-lost-armed | {lost}, and HA is armed on {armed}: HA cannot be disarmed while a node cannot write, and {loss:g} s more may reset a node. Use a run with strategy=live now
ha-lost-unknown | {lost}, and no node reported its HA state: LRM and CRM cannot be stopped first. Give the nodes the master's version of pve-corosync, or use a run with strategy=live
ha-lost-stop | {lost}: LRM and CRM are stopped first, and started when all nodes are connected, because the nodes that get quorum first would fence the others
ha-lost-silent | {text}; {silent} did not answer: keep it off, or it may be fenced
ha-risk | the plan may be without quorum for {loss:g} s, and an armed node resets itself after {fence} s ({safe} s are safe); armed: {on}
ha-disarm | {risk}; HA is disarmed first and armed again at the end
ha-silent | {risk}; {silent} did not report its HA state, and its LRM cannot be stopped: use a run with strategy=live, or bring the node back first
ha-stop | {risk}; this version cannot disarm, so all LRMs are stopped, then the CRMs, and started again at the end
of-ha | HA: {text}
of-ha/on | HA: {text}: {nodes}
bring-back | bring them back, then: {command}
not-asked | could not be asked: {error!r}
not-asked/nodes | the nodes could not be asked: {error!r}
sees-some | {node} sees {count} of {all} nodes
not-writable | /etc/pve of {node} is not writable

# progress of a run to a layout
choice | Layout {layout}: {why}, and {usual} does not end the outage.
choice/only | Layout {layout}: {why}.
choice/begun | Layout {layout}: {why}, and the cluster has failed over to it.
choice/stays | Layout {layout}: the cluster has failed over to it, and stays there until the failback.
choice/none | no failover is needed, so nothing was changed
choice/joined | Layout {layout}: another console has failed over to it.
failover-none | {networks:and} {networks:is|are} down, and no other network can take over; nothing was changed
    -> repair {networks:and}, then check: {salt-run:corosync.status}
failover-none/unstable | {networks:and} {networks:is|are} unstable, and no other network is better
failover-none/unlisted | {networks:and} {networks:is|are} down, and a failover can leave only networks of the pillar; nothing was changed
    -> add the nodes' addresses on {networks:and} to `addresses` in the pillar and run this again, or repair {networks:it|them}
change-on-node | {text} on {node}
phase-under-way | under way
quorum-back | QUORUM IS BACK
writes-back | /etc/pve is writable again
asking | {cluster} -> {layout}: asking {nodes} nodes, at most {seconds:g} s
planning-again | a network went down: planning again
planning-again/etc-pve | /etc/pve answers again: planning the rest
saving | split brain: {nodes:and} {nodes:saves|save} /etc/pve first
files-refused | a node refused the new files
steady/waiting | {networks:and} kept failing until just now: waiting up to {seconds} s to see that it has stopped
steady/counting | no test packet gets through {networks:and}: waiting up to {seconds} s for its link to connect
work-announced | layout {layout} uses {networks:and} again, although the announced work there has not ended
    -> if that work goes on, fail over to a layout that also avoids {networks:and}, or back to {before}
link-unproven | the link on {networks:and} has not connected within {seconds} s, and no test packet shows whether it loses packets
    -> repair {networks:and}; to measure it, allow ping between the nodes
files-accepted | all nodes accept the new files
step-begins | step {number}/{count} {act}: {text} (waits for {waits}, at most {seconds:g} s)
step-begins/some | step {number}/{count} {act} on {nodes}: {text} (waits for {waits}, at most {seconds:g} s)
round-of-step | {text} ({phase})
write-file | write the new file, without a reload
lost-pings | link {link} between {nodes:and} has lost {lost} of {sent} pings (first reading: {lost_before} of {sent_before})
lost-pings/unconfirmed | link {link} between {nodes:and} had lost {lost_before} of {sent_before} pings, but a second reading ({lost} of {sent}) does not confirm a lasting loss
step-done-late | step {number} is done after all
going-back | {cause}: rolling back to {target}
going-back/plan | rollback to {layout}: {plan}
to-confirm | rolling back to {target} in {seconds:duration}, unless you type: {command}
timers-stay | a node that loses quorum by this change rolls back to {target} by itself
timers-stay/confirm | the nodes roll back to {target} in about a minute, unless you type: {command}
ports-opened | open the firewall for the links on {networks:and}
refreshing-pillar | refreshing the pillar of {nodes:and}
asking-state | checking the nodes
"""  # noqa: E501
