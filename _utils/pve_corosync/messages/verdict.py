"""The verdict at the top of a status: the cluster's state and the next command."""

TEXT = """
# parts of sentences
quorum | has quorum
quorum/none | has NO QUORUM
quorum/some | has NO QUORUM on {nodes:and}
quorum/unknown | does not answer
all-nodes | all nodes
since |  since {time}
down | {networks:and} {networks:is|are} down between {nodes:and}
down/node | {networks:and} {networks:is|are} down on {node}
down/from | {networks:and} {networks:is|are} down between {node} and the other nodes
down/cards | {network} has no carrier on {nodes:and}
down/port | {network} passes test packets, so a firewall may block UDP port {ports}
down/open-port | allow UDP port {ports} on {network} in every firewall between the nodes; the link comes back by itself
down/carrier | {down} ({cards})
down/pairs | {networks:and} {networks:is|are} down between {pairs}
unstable/loss | {network} loses about {percent} % of its packets{place}
unstable/size | {network} drops packets above {size:,} bytes{place}
unstable/slow | {network} is too slow{place} (round trip {ms:,} ms)
unstable/flaps | {network} has failed {count} times within {seconds} s{place}
unstable/writes | no write gets through over {network}{place}
unstable/node |  to and from {node}
unstable/pairs |  between {pairs}
stopped | Corosync does not run on {nodes:and}
hangs | Corosync hangs on {nodes:and}
pauses | Corosync on {node} stood still {count} times within {seconds} s, for up to {longest:.0f} s
pauses/many | Corosync on {node} stood still at least {count} times within {seconds} s, for up to {longest:.0f} s
pauses/one | Corosync on {node} stood still for {longest:.0f} s
refused-writes | pmxcfs refuses writes to /etc/pve on {nodes:and}
refused-writes/full | pmxcfs refuses writes to /etc/pve on {nodes:and}, whose disk is full or read-only
slow-writes | writes to /etc/pve hang on {nodes:and}: a disk is slow, or pmxcfs is stuck{pressure}
slow-writes/port | {text}; or the switch port of {node} is full
slow-writes/pressure |  (waiting for disks: {shares})
other-version | {nodes:and} {nodes:runs|run} version {version} of corosync.conf, the others version {theirs}
installed | {nodes:and} {nodes:is|are} freshly installed
votes | {votes}, and no link is reported down
votes/unknown | an unknown number of votes
votes/qdevice | the QDevice gives no vote, which leaves {votes}
unheard | {nodes:and} {nodes:does|do} not answer
unheard/ssh | {nodes:and} {nodes:does|do} not answer over ssh
unheard/off | {nodes:and} {nodes:does|do} not answer, and no link reaches {nodes:it|them}
unheard/key | the master has no accepted key of {nodes:and}
unheard/code | {nodes:and} {nodes:answers|answer} but {nodes:lacks|lack} the pve-corosync modules
unheard/code-note | {nodes:and} {nodes:answers|answer} but {nodes:lacks|lack} the pve-corosync modules.{install}
unheard/facts | {nodes:and} {nodes:responds|respond}, but {nodes:does|do} not report {nodes:its|their} state

# who answers
unreachable | {cluster}: the master cannot reach {nodes:and}. Check the master's own network.
unreachable/ssh | If SSH works, check with salt-ssh before you change anything:
unreachable/console | Otherwise, on a node's console:
unknown | {cluster}: {unheard}. Nothing else is known.
code | {cluster} {quorum}, but {nodes:and} {nodes:runs|run} another version of pve-corosync than the master. Changes are refused until this is fixed.
code/master | {cluster} {quorum}, but the master runs another version of pve-corosync than the nodes. Changes are refused until this is fixed.
code/again | If that changes nothing, the master has the older version: {salt-run:saltutil.sync_all}
code/installed | Check that file_roots has the folder `states` from salt-run corosync.about, then sync:
upgrade | {cluster}: an upgrade of pve-corosync is under way on {nodes:and}. Check again in a few seconds:
silent | {cluster} has quorum, but {unheard}.
silent/off | {cluster} has quorum, but {unheard}. Look at the console: is {nodes:it|one} off, or cut off?
silent/without | Until {nodes:it answers|they answer}, changes are refused. To fail over or back without {nodes:it|them}: {how}. For remove, rebuild and device, list {nodes:it|them} in corosync:skip
silent/member | Corosync runs on {nodes:and}, so do not reboot {nodes:it|them}. On the console: systemctl status salt-minion
silent/member-ssh | Corosync runs on {nodes:and}, so do not reboot {nodes:it|them}. On the console: systemctl status ssh
accept | Or its minion has another id now: correct corosync:nodes:{node}:minion

# quorum
busy | {cluster} {quorum}, and run {run} has been running{since}. Wait for it to finish. Its progress:
busy/killed | Only if that run was killed, release its lock:
fresh | {cluster} {quorum}, but {installed}. Let {node} join:
fresh/all | {cluster} does not exist yet: {installed}. Create it, then let the others join:
fresh/here | {installed}: it has neither corosync.conf nor the key of {cluster}. On the master, let it join:
fresh/later | After that, let {node} join:
start | {cluster} has quorum, but {stopped}. Start it with the current file:
behind | {cluster}: {lost:and} {lost:has|have} NO QUORUM, {have:and} {have:has|have} it, with another corosync.conf. Restart Corosync on {lost:and} with that file:
hung | {cluster} has quorum, but {hangs}.
hung/restart | Restart Corosync on {nodes:and}:
hung/needed | Restart Corosync on {nodes:and}; the others lose quorum for some seconds:
hung/stop | Stop it first; {nodes:and} {nodes:has|have} an older corosync.conf:
split | EACH SIDE HAS QUORUM in {cluster}, a {why}.
split/merge | Stop the guests that run on both sides. Then merge them:
split/master | Stop the guests that run on both sides. Then merge them, on the master:
split/none | No failover can connect the two sides now.
split/repair | Repair {networks:and} only after that: when the sides meet, only one keeps its changes.
split/wait | Do not repair the network before that: when the sides meet, only one keeps its changes.
two | The pillar of {cluster} has the nodes of two clusters: {groups}. Give each cluster a pillar of its own.
lost | {cluster} has NO QUORUM: {cause}.
lost/seen | {cluster}: {seen:and} {seen:has|have} NO QUORUM, the others may have it: {cause}.
cut-off | {cluster}: {lost:and} {lost:has|have} NO QUORUM, {have:and} {have:has|have} it: {cause}.

# the way back to quorum
failover | Fail over to {networks:and}
failover/edit | Move to the pillar's addresses on {networks:and}
failover/start | Restart Corosync
failover/traffic | Move the traffic off {networks:and}
failover/without | {way}, without {price}
failover/every | {way}, on every node
failover/on-master | {way}, on the master
failover/silent | {networks:and} {networks:does|do} not answer on SSH, but a firewall usually passes Corosync all the same. If the failover finds {networks:it|them} down too, repair {down:and}.
failover/silent/traffic | Names, migration and replication need SSH. The failover opens Proxmox's firewall for it; if another one blocks it, they stay broken on {down:and}.
failover/price | {nodes:and} {nodes:stays|stay} without quorum until {nodes:it is|they are} repaired.
failover/later | Once {nodes:and} {nodes:is|are} back:
failover/later-there | Once {nodes:and} {nodes:is|are} back, type there:
failover/master | Or on the master, for all nodes:
price | {node} ({why})
price/alone-not-member | freshly installed
price/authkey-differs | another key
price/authkey-missing | no key
price/address-absent | no address there
price/corosync-stopped | Corosync does not run
price/disk-full | its disk is full
price/node-silent | no answer
price/runtime-unreadable | Corosync hangs
price/cut-off | cut off
price/other | see below
blocked | Repair this first: {why}.
held-back | {node} has stalled all writes before. Repair its network; it may rejoin once that tests as stable.
held-back/force | If filters keep that test from working, start it after the repair:
unencrypted | Repair the network. A failover is refused: {why}.
unencrypted/force | To fail over anyway, unencrypted:
unencrypted/force-every | To fail over anyway, unencrypted, type on every node:
blocked/or | Or repair this, so that a failover to {layout} can work: {why}.
blocked/differ | First make corosync.conf equal on {nodes:and}:
blocked/moved | First give the other nodes the new addresses of {nodes:and}:
blocked/newer | corosync.conf has a higher version on {nodes:and}. First raise the version on the other nodes, so that {nodes:and} can rejoin with their file:
blocked/timers | First remove the strict ping settings of leave_lossy_links, or {nodes:and} would start on a link that loses packets:
blocked/start | Start Corosync on {nodes:and} first:
blocked/code | First sync the pve-corosync modules to {nodes:and}:
blocked/key | Accept its key first:
blocked/off | Look at the console of {nodes:and}. If {nodes:it|one} is off, boot it before you change anything.
blocked/member | Corosync runs on {nodes:and}, so do not reboot {nodes:it|them}. Make {nodes:it|them} answer again:
blocked/console | Or continue from {nodes:its console|their consoles}:
blocked/runs | If {nodes:or} runs, type there: salt-call --local corosync.status
blocked/runs-all | If all nodes run, check this node's own cables and firewall. If only ssh fails: see "Master cut off" in runbook.md in the manual.
blocked/qdevice | The QDevice's vote is missing. Start corosync-qdevice on {nodes:and}:
blocked/arbiter | The QDevice's vote is missing: {remedy}
blocked/skipped | The {nodes:vote|votes} of {nodes:and} {nodes:is|are} missing. Bring {nodes:it|them} back, and remove {nodes:it|them} from skip.
detached/address | {nodes:and} {nodes:has|have} lost the addresses of {nodes:its|their} links.
detached/carrier | {places:and} {places:has|have} no carrier. Check the cable, and the switch or node at its other end.
detached/interface | {interface} of {node}
repair | No failover can help now: repair {networks:and}.
repair/one | No failover can help now: repair {networks:or}. One of them is enough.
repair/votes | No failover can help now.

# an address that a node has lost
lost-address | Restore the lost {count:address|addresses}. If {count:it|one} has changed for good, put the new address into the pillar:
lost-address/key | corosync:nodes:{node}:addresses:{network} is still {old}. Addresses of {node} that the pillar lacks: {unlisted}.
lost-address/key-alone | corosync:nodes:{node}:addresses:{network} is still {old}. {node} has no address yet that the pillar lacks.
lost-address/unlisted | {address} (on {interface})
lost-address/network | No node has its address on {network} any more. If that network is gone for good, take it out of corosync:layouts and corosync:nodes instead.
lost-address/then | After that edit, status names the command that moves the links and names:
lost-address/on-console | After that edit, see "Addresses have changed" in runbook.md in the manual.

# why a failover is named
advice/down | {networks:and} {networks:is|are} down
advice/unstable | {networks:and} {networks:is|are} unstable
advice/quorum | not all nodes have quorum
advice/none | no network is down

# with quorum
read-only/hangs | {cluster} has quorum, but /etc/pve hangs on {nodes:and}. Check its service:
paused | {cluster} {quorum}, but {fault}. A pause takes links down and stalls writes, and no failover helps. Look for swapping, or a lack of CPU time:
read-only/refused | {cluster} has quorum, but {fault}. Unless quorum has only just returned, restart pmxcfs. Guests keep running:
read-only/full | {cluster} has quorum, but {fault}. Free some disk space first:
read-only/then | Then restart pmxcfs, which does not recover by itself:
read-only/nodes | {cluster} has quorum, but {fault}. Check disk and pmxcfs:
read-only/stalls | {cluster} has quorum, but writes to /etc/pve hang on {nodes:and}. Corosync can stay stuck after packet loss, and then repeats "Retransmit List". Read the logs:
read-only/off | {cluster} has quorum, but /etc/pve is not mounted on {nodes:and}. Start its service:

read-only | {cluster} has quorum, but /etc/pve is not writable on {nodes:and}. That can take some seconds after a loss of quorum; if it lasts, check its service:
unstable | {cluster} has quorum{place}, but writes stall: {cause}.
unstable/may-stall | {cluster} has quorum{place}, but Corosync sends on an unstable network: {cause}.
unstable/skipped | Remove {nodes:and} from skip, since a failover must move {nodes:its|their} Corosync too.
unstable/consoles | {nodes:and} {nodes:does|do} not answer, and a failover must move {nodes:its|their} Corosync too. Type on every console:
unstable/repair | No other network is better: {repair}.
unstable/stop | {others:and} can write again if you stop Corosync on {nodes:and}, which then {nodes:has|have} no quorum.{price}
unstable/stop/first | {others:and} can fail over if you stop Corosync on {nodes:and}, which then {nodes:has|have} no quorum. Ask status again right after the stop.{price}
unstable/stop/ha |  HA THEN RESETS {nodes:and}, with {nodes:its|their} guests; after the boot, stop Corosync again.
unstable/stop/there |  Type on the console of {nodes:and}:
dead-link | {cluster} has quorum{place}, but {cause}{risk}. Repair {networks:and}; {links:the link comes|the links come} back by {links:itself|themselves}.
counting | {cluster} has quorum. Link {link} ({network}) answers again, and Corosync reconnects it within {seconds} s.
dead-link/ban | If {networks:and} {networks:works|work} for other traffic, CrowdSec or sshguard may have banned a node: see "Lift a ban" in firewall.md in the manual.
dead-link/risk | ; only one link is left
dead-link/failed-over | {cluster} failed over to {target} at {time} and has quorum, but {cause}{risk}. When {networks:and} {networks:is|are} repaired, fail back:
dead-link/given-up | {cluster} has quorum{place}, but {cause}. Layout {layout} does not use {networks:and}, so end the failover now:
dead-link/home | {sentence} Then fail back:
dead-link/until-then | {sentence} Until then, fail over:
dead-link/move | {cluster} has quorum{place}, but {cause}, which stops {users:and}{risk}. Fail over:
dead-link/port | {cluster} has quorum{place}, but {cause}{risk}. Open the port, or fail over:
dead-link/console | {cluster} has quorum{place}, but {cause}, which stops {users:and}. Fail over from the console of {node}:
dead-link/ask | {cluster} has quorum{place}, but {cause}, which stops {users:and}. Repair {networks:and}, or check from the console of {node}:
dead-link/needs-ssh | If the failover gets no answer from SSH on {network}, admit SSH between the nodes in the firewall there, perhaps your hoster's. Or repair {down:and}, and then fail back.
dead-link/repair | Repair {networks:and}; {links:the link comes|the links come} back by {links:itself|themselves}.
besides | Besides, {what}.
arbiter | {cluster} has quorum ({votes}), but the arbiter{host} gives no vote. Check it:
arbiter/repair | If it was reinstalled, or once corosync:device names another one, set it up from the master:
arbiter/idle | {cluster} has quorum ({votes}), but corosync-qdevice does not run on {nodes:and}. Start it:
arbiter/unset | {cluster} has quorum ({votes}), but the QDevice is not set up on {nodes:and}.
ha | {cluster} has quorum, but HA is DISARMED: no service is restarted if a node fails. Arm it:
ha/reboot | {cluster} has quorum, but HA is DISARMED for a reboot whose run has stopped. Make sure that no node is still shutting down, then arm it:
ha/reset | HA is armed: without quorum, {nodes:and} {nodes:resets|reset} {nodes:itself|themselves} in about {seconds:.0f} s.
ha/reset/stalls | HA is armed: {nodes:and} {nodes:resets|reset} {nodes:itself|themselves} if no write gets through for {seconds} s.
ha/reset/untimed | HA is armed: {nodes:and} {nodes:resets|reset} {nodes:itself|themselves} about {seconds} s after the loss of quorum.
ha/maintenance | {node} is in HA's maintenance mode, so HA keeps its guests elsewhere. To end that:
ha/run | {cluster} has quorum, but the last run ({run}) could not re-arm HA. Check it:
run | {cluster} has quorum, but {ended}. To continue:
run/past | Note: {ended}. What it did: {show}
run/again | To continue that run:
run/backup | {cluster} has quorum, but the change to {layout} is not finished: a backup link on {networks:and} is left. To finish it:
rollback | {cluster} {quorum}, and the nodes are rolling back a change by themselves, now {nodes:and}. Wait for that to finish:
rollback/due | {cluster} {quorum}. {network} failed during the change to {layout}, so Corosync stays off it, and the nodes are rolling back to {target} by themselves. That begins within {seconds} s:
run/guard-blocks | Note: {network} failed during a change, so the write guard on {nodes:and} blocks its link, even after a repair. Only if {network} is repaired, remove the block on each node:
run/guard-fired | Note: {network} failed during a change, so the write guard on {nodes:and} has stopped that change. Only if {network} is repaired, end the write guard on each node:
run/finish | If you still want the failover, finish it:
run/home | Or fail back to {layout}:
run/show | What it did: {show}
next | {cluster} works until the next start of Corosync: on {nodes:and} {why}.
next/reboot | {cluster} works until the next reboot of {nodes:and}: {why}.
services | {cluster} has quorum, but {why}. Start what is stopped:
wrong | {cluster} has quorum, but {why}.
wrong/primary-down | {cluster} has quorum, but {why}. {network} is down. Repair it, then move the names:
wrong/primary-edit | To leave the names where they are, set corosync:layouts:{layout}:primary to their network.
changed | {cluster} has quorum, but the pillar has changed:
edit | {cluster} has quorum, and the pillar {changes}. Apply it:
edit/down | {cluster} has quorum, and the pillar {changes}, but {down:and}. Repair {networks:and} before you apply it.
edit/untested | {cluster} has quorum, and the pillar {changes}, but SSH does not answer over {networks:and}. The network is down, or a firewall blocks SSH there. Test the link first:
edit/if-tested | If the test passes:
edit/layout | {cluster} has quorum, and the pillar {changes} in layout {layout}. Apply it:
edit/names | {cluster} has quorum, and the pillar {changes}. It also moves the node names to {network}. Apply both:
edit/add | adds link {link} on {new}
edit/remove | removes link {link} on {old}
edit/keep | To keep link {link} instead, set corosync:layouts:{layout}:links:{link}:network to {old} in the pillar.
edit/keep-unlisted | To keep link {link} instead, add its addresses below corosync:nodes as a new network, and set corosync:layouts:{layout}:links:{link}:network to that name.
edit/move | moves link {link} from {old} to {new}
changed/timers | {cluster} has quorum, but leave_lossy_links is not in effect: it is new, or a link was down. To apply its strict ping settings now:
changed/what | Different from the pillar: {what}
open | {cluster} has quorum, but its checklist fails: {why}. To finish, run:
away | {cluster} has quorum{place}, and {networks:and} {networks:is|are} up between all nodes{time}. Fail back to {layout}:
away/unproven | {cluster} has quorum{place}, and {networks:and} {networks:is|are} up again, but not yet known to be stable. Fail back to {layout} after {time} more without a fault ({rule}):
away/uncounted | {cluster} has quorum{place}, and {networks:and} {networks:is|are} up again. The wait of {time} ({rule}) has not begun, because only a highstate starts it. If you trust the repair, you can fail back to {layout} yourself:
away/some | {cluster} has quorum{place}, and {networks:and} {networks:is|are} up between {between:and}{time}. Fail back to {layout}:
away/unseen | {cluster} has quorum{place}. It is not known whether {networks:and} {networks:is|are} repaired. Test it: {probe}; if it passes, fail back to {layout}:
firewall-rewritten | {cluster} has quorum, but cluster.fw has lost the entries for the moved node names. The nodes may lack SSH to each other, and their neighbours may have it. Restore the entries:
firewall-rewritten/cause | another program manages /etc/pve/firewall/cluster.fw, and will delete the entries again unless you add them there: see docs/firewall.md
hosts-rewritten | {cluster} has quorum, but /etc/hosts of {nodes:and} was rewritten since the failover. Point the names to {network} again:
hosts-rewritten/cause | another formula or cloud-init manages that file, and will do it again: see docs/master.md
away/missed | {cluster} has quorum, and {networks:and} {networks:is|are} up between all nodes; {nodes:and} missed the failover. Fail back to {layout}:
away/needless | {cluster} has quorum, and {networks:and} {networks:is|are} up between all nodes, so the failover need not be finished. Fail back to {layout}:
away/data | {cluster} has quorum, but migration and replication have not returned to {networks:and}. Finish the failback:
away/refused | {cluster} has quorum{place}, but a failback to {layout} would be refused: {why}.
on-purpose | {cluster} is on {layout} {planned}. {networks:and}: up.
on-purpose/unseen | {cluster} is on {layout} {planned}.
on-purpose/besides | The failover is {planned}.
place |  on {layout}{since}
place/none | , but its links match no layout of the pillar
healthy | {cluster} is healthy on {layout}: {count} nodes, quorum, {networks:and} up.
healthy/alone | {cluster} is healthy on {layout}: {between:and} alone has quorum, {skipped:and} {skipped:is|are} skipped.
healthy/single | {cluster} is healthy on {layout}: {between:and} is its only node, and has quorum.
healthy/without | {cluster} is healthy on {layout} without {skipped:and}: {count} nodes, quorum, {networks:and} up.
skipped | {node} is skipped, and is not a member now: no guest can start there. The cluster has {votes} {votes:vote|votes}, and needs {needed}.
skipped/member | {node} is skipped, but votes as a member. It is not checked, and no failover moves its node name.
health/nodes | {nodes:and} {nodes:has|have} not reported quorum and a writable /etc/pve
health/unwritten | {nodes:and} {nodes:has|have} not reported whether writes to /etc/pve succeed
health/membership | not all nodes see each other
health/flaps | all links keep failing between {pairs:and}, as on an overloaded node
health/layout | it runs {links:and}, which matches no layout of the pillar
health/compare | No node has a record of a failover. To compare the links with the pillar:
health/network | {network} does not work between all nodes
health/disks | {node} lacks disks of {guests:guest|guests} {guests:and}
health/disks-untested | guests of the reinstalled {node} may still lack their disks
health/storages | The shared storages were not checked: {salt-run:corosync.status}
health/doubtful | {cluster} has quorum, but it is not known whether its networks are stable.
health/unmeasured | There was no time to measure its networks: {salt-run:corosync.status}
health/untested | it is not known whether {network} connects all nodes

away/time |  (for {time})

# what a run was that did not end well
ended | the last run ({what}, {when}) {how}
ended/failed | failed
ended/not-true | ended with a failed check
ended/interrupted | was interrupted
ended/broken-off | ended unexpectedly
ended/error | {how}: {error}
ended/apply | to {layout}
ended/device | of the quorum device
ended/reboot | to reboot {node}
ended/rebuild | to let {node} join
ended/recover | to recover guest {node}
ended/remove | to remove {node}
ended/restart | to restart Corosync

# a verdict or a summary as a finding
attention | {text}

# without a pillar that can be read
pillar | {cluster} {quorum}, and its pillar is wrong, so nothing can be planned: {why}.
pillar/broken | {cluster} {quorum}, but {why}.
pillar/none | {cluster} {quorum}, and it has no pillar `corosync`, so nothing can be planned.
likewise | {text} ({count} more like this, about {nodes:and})
more | {text} (and {count} more)
"""  # noqa: E501
