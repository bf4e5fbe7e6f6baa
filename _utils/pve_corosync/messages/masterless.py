"""Messages of a run on one node: its local step, the start of its daemon, and the nodes still pending."""

TEXT = """
pillar-none/alone | {host}: no pillar `corosync` on minion {minion!r}
    -> without a master, put it into /srv/pillar (top.sls and corosync/) on this node
pillar-none/ssh | {host}: no pillar `corosync` on minion {minion!r}
    -> give {minion} the pillar `corosync` on the master (top.sls of the pillar)
alone-stranger | {host} (minion {minion!r}) is not a node of the pillar, which has {nodes}
    -> add it to corosync:nodes, or give one of them `minion: {minion}`
minion-other/alone | {node}: its minion id is {value!r}, the pillar says {wanted!r}: the master cannot ask it
    -> set corosync:nodes:{node}:minion to {value}
alone-needs-all | every node has to write its own file: {which:;}
    -> on the master: {command}
alone-no-quorum | {node} has no quorum ({total} of {expected} votes)
alone-no-quorum/stopped | {node} has no quorum (Corosync does not run)
record-unreadable | {node}: {path} is damaged, so highstate cannot tell whether a failover is in effect
    -> check: {salt-run:corosync.status}; repeat the last failover, or if there is none, on {node}: rm {path}
record-unreadable/layout | the last failover went to layout {layout}, which the pillar does not have
    -> restore that layout in the pillar, or end the failover: {failback}
record-unreadable/peers | {node} cannot ask {nodes:and} whether a failover is in effect
    -> check: {salt-run:corosync.status}
alone-to-follow | still to be changed for layout {layout}: {items}
    -> once quorum is back: {finish}; without a master: {local}
alone-to-follow/peer | {node} has yet to move its names; its own Salt could not be asked: {error}
    -> {again}
manual-work/local-mode | pmxcfs runs in local mode on {node} (pmxcfs -l), so highstate starts nothing there
    -> when that work is done, save a copy of /etc/pve on both sides, because only one side's changes will survive. End that pmxcfs; then on {node}: {command}
manual-work/stopped | pve-cluster and Corosync are both stopped on {node}, so highstate starts nothing there
    -> when your work there is done, on {node}: {command}
manual-work/votes | highstate leaves Corosync stopped on {node}: its start would undo `pvecm expected` on {peers:and}
    -> when that work is done, on {node}: {command}
pve-not-mounted/start | pve-cluster does not start on {node}: {why}
    -> on {node}: journalctl -u pve-cluster -n 20; correct the cause, then run status again. systemd retries the start, which can also start Corosync
alone-not-started | {node}: Corosync is stopped, and it is not safe to start it: {why:;}
    -> by hand: put the same /etc/corosync/corosync.conf, with config_version {version}, on every node; then on every node: systemctl start corosync
alone-not-started/network | {node}: Corosync is stopped, and it is not safe to start it: {why:;}
    -> do not start it by hand; repair the network between these nodes, then repeat the command
alone-not-started/removed | {node} was removed from the cluster, so its Corosync stays stopped
    -> remove corosync:nodes:{node} from the pillar; to take it back: reinstall it, then {salt-run:corosync.rebuild {node}}
runtime-unreadable/alone | {node}: Corosync is {state}, but does not report its state, so it is not started again
    -> on {node}: corosync-cmapctl totem.config_version; then repeat the command
step-failed/start | {text}: {missing:;}
lock-lost | another node took the lock of the cluster before step {number}
    -> repeat the command
substitute-down | layout {layout} would add a link on {networks:and}, where {node} reaches no other node
    -> leave the layout out, and the command chooses one; to add the link anyway: {add:force=substitute-down}
part-adopted | {node} has version {version} already; this node takes the same file
part-done | {summary}; {cut} did not join within {seconds:g} s
    -> repair the network of the new link; the other nodes have made their change already
part-done/missing | {summary}; {cut} did not join within {seconds:g} s: {missing:;}

# whose turn it is
turn-of | {done:and} {done:is|are} done. Quorum returns after the same command on {left:and}. If {left:it|one of them} is off, start it.
turn-of/whole | {done:and} {done:is|are} done. All nodes are connected again after the same command on {left:and}. If {left:it|one of them} is off, start it.
contradiction | {cluster} has NO QUORUM: {nodes:and} {nodes:has|have} an older corosync.conf with other links. Restart Corosync there with the newer file:
go-to | {node} is done. Now go to {nodes:and}, and type there:
go-to/unseen | {node} is done. Now go to {nodes:and}, and type this wherever you have not yet:
go-to/waiting | Do not wait for this console. It waits up to {seconds:g} s for the others.
quorum-back/here | QUORUM IS BACK on this node
type-on | on {nodes}: {command}
next-by-ssh | once {nodes} answers by ssh: {command}
next-on-master | on the master: {command}
next-go-on | go on: {command}

# why corosync is not started
no-start-changes | the other nodes' file changed each time

# what it does
own-part | this node: {text}, version {version}
own-part/done | this node is done already
own-part/alone | this node is done, the rest is refused
own-part/quorum | this node is done and has quorum, the rest is refused
quorate-part | the nodes with quorum: {text}, version {version}
quorate-part/done | the nodes with quorum are done already
part-failed | {summary}: failed
take-file | take the file of {node}
take-file/links | take the file of {node}: add link {links}
start-pmxcfs | start pve-cluster without Corosync
start-pmxcfs/test | would start pve-cluster without Corosync, ask the other nodes for their file, and start Corosync with it if that is safe
start-own | start corosync with the file that the other nodes run
start-own/newest | start corosync with the newest file of all nodes
step-named | step {number} ({text})
joined | {nodes} joined
alone-names/peers | asking {nodes:and} to move {nodes:its|their} names
alone-names/row | names, certificate and services

# how it ends
alone-joined | Corosync runs here with version {version}, the file of the other nodes, and has quorum
alone-member | Corosync runs here with version {version} and has quorum; nothing was changed
alone-started | Corosync was started, but there is no quorum yet
alone-not-quorate | no quorum; nothing was changed
alone-already | already active (config_version {version})
alone-reached | reached, and verified as far as one node can see, version {version}
alone-names | {links}; the node names are on {network}
alone-names/only | the links were in place; names, migration and replication now match them
alone-names/pending | the links are in place, but the node names have not moved yet on {nodes:and}
alone-names/failed | the links are in place, but the node names have not all moved
alone-open | nothing to change, but some checks failed
alone-no-cluster | in no cluster; nothing was changed
alone-unreadable | Corosync does not report its state; nothing was changed
alone-skipped | the pillar skips {node}, so its Corosync is left as it is; to let it rejoin, remove it from corosync:skip
alone-unmounted | the other nodes cannot be asked without /etc/pve, so this node could not rejoin
alone-stopped | Corosync does not run here, and was not started
nothing-changed | nothing was changed
not-true | some checks failed

# its rows of the exit checklist
names-pending | moved here; {nodes:and} {nodes:has|have} not finished yet
name-is | {node} is {seen}, not {wanted}
name-is/missing | {node} is missing, not {wanted}
names-wanted | primary network {network} in /etc/hosts
names-wanted/members | primary network {network} in .members
certificate-wanted | is valid, and the host keys are known
certificate-unread | not known ({error}); over salt-ssh, this check needs python3-cryptography on the node
as-wanted | ok
"""  # noqa: E501
