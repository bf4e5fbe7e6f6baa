"""Messages about a plan's steps, limits and costs."""

TEXT = """
# parts of sentences
apart | {groups}
apart/pairs | the pairs {pairs}

# what a step does, and what it costs
step | make all copies of corosync.conf equal, and reload
step/add | add link {link} on {network}
step/add-quick | add link {link} on {network} (with fast pings)
step/remove | remove link {link} ({network})
step/options | change the settings of {links:link|links} {links:and}
step/options-first | begin to change the settings of {links:link|links} {links:and}
step/prefer | prefer link {link} ({network})
step/backup | keep link {link} ({network}) as a backup
step/trial | test {network} with writes
step/set | set {key} to {value}
step/unset | remove {key}
step/device | set the quorum device
step/no-device | remove the quorum device
step/publish | copy the new file to /etc/pve/corosync.conf
step/together | copy layout {layout} to every node, then restart Corosync on all nodes at once
step/rolling | copy layout {layout} to every node, then restart Corosync node by node
cost | no loss expected
cost/outage | nothing more is lost
cost/alone | no loss: these nodes are connected to no other node yet
cost/block | {networks:and} may be blocked for Corosync until the step is done
cost/publish | no loss expected: the content is the same, nothing is reloaded
cost/add | a new link connects within about {seconds:.1f} s
cost/remove | all nodes keep a link that the step does not change

# the backup link
backup-link/removed | the backup link is removed
backup-link/kept | the backup link stays until all nodes have moved their names
backup-link/none | no backup link to remove
backup-link/failed | the names have moved, but the backup link was not removed

# no plan
no-node | no node reports a running Corosync and a valid corosync.conf
    -> salt '*' corosync.facts
no-node/stopped |
    -> a run with strategy=restart copies one file to all nodes and starts Corosync
plan-document | the new corosync.conf, version {version}, would not be valid: {error}
    -> correct this in the corosync.conf with the highest version
goal-cannot-carry | layout {layout} would disconnect {between}: it uses only {networks:and}, down between these nodes
    -> repair the network, or choose a layout over a network that is up
primary-dead | {network}, the primary network of layout {layout}, is down between {between}
    -> repair {network}, then check: {salt-run:corosync.status}; to use the other links of the layout: {add:force=primary-dead} (the run then ends with `layout-not-reached`)
primary-dead/avoided | layout {layout} would use {network} again, which is still down between {between}
    -> repair {network}, then check: {salt-run:corosync.status}
primary-dead/data | layout {layout} would restore `network={subnet}` for {keys:or} in datacenter.cfg, but {network} is still down between {between}
    -> if {network} will not return, give that up: delete {network} from all layouts and from the addresses below corosync:nodes; otherwise repair {network}
primary-dead/preferred | layout {layout} would make Corosync prefer {network}, which is down between {between}
    -> repair {network}, then check: {salt-run:corosync.status}
primary-dead/later | {network}, the primary network of layout {layout}, is down between {between}; the plan ends when the nodes are connected
no-live-path | no sequence of reloads keeps all nodes connected
    -> a run with strategy=restart: {outage}
no-live-path/full | no sequence of reloads keeps all nodes connected; all link numbers are in use ({used})
absent-cut | {nodes:and} {nodes:is|are} skipped, but still connected; this change would disconnect {nodes:it|them}
    -> make {nodes:and} answer, or mount /etc/pve where it is missing; to disconnect {nodes:it|them}: {add:force=absent-cut}
skip-stalls | {nodes:and} {nodes:is|are} skipped, but Corosync still sends to {nodes:it|them} over {networks:and}: writes would keep stalling
    -> remove {nodes:and} from skip; if {nodes:it does|they do} not answer, type on every console: salt-call --local corosync.failover
absent-cut/later | {nodes:and} {nodes:is|are} skipped, but still connected; the rest of this change would disconnect {nodes:it|them}

# a plan that ends before the layout
nothing-to-add | {who}: no new link would connect them
    -> check cables, addresses and the firewall (UDP 5405-5412); if a link was added just now, plan again in 3 s; to go on without a node: {add:skip=NODE}
nothing-to-add/absent | {who}: no new link would connect them to the skipped nodes
quorum-not-expected | {who}: no quorum without {absent:and}; the plan only adds links, which connect once {absent:and} {absent:has|have} them too
    -> plan again when the nodes are connected
partition-remains | {who} stay disconnected; the plan only adds links
    -> plan again when the network is up; to go on without a node: {add:skip=NODE}
cluster-file-behind | /etc/pve/corosync.conf is outdated on {nodes:and}, and cannot be written without quorum
    -> plan again when the nodes are connected
cluster-file-behind/stopped |
    -> on {stopped:and}: salt-call --local corosync.apply rejoin=True; /etc/pve is then updated by the other nodes
cluster-file-behind/unmounted | /etc/pve is mounted on no node, so its corosync.conf stays outdated
    -> on one node: systemctl start pve-cluster; then plan again

# a plan with a price
restart-outage/kept | Corosync restarts node by node: each node has no quorum for about {loss_s} s, the cluster keeps it
    -> a run with strategy=live reaches the layout without an outage, if that is possible
restart-outage/rolling | Corosync restarts node by node; after each restart, quorum is back in about {quorum_s} s and /etc/pve in about {pve_s} s
    -> a run with strategy=live reaches the layout without an outage, if that is possible
restart-outage/together | Corosync restarts on all nodes at once; quorum is back after about {quorum_s} s, /etc/pve after about {pve_s} s
    -> a run with strategy=live reaches the layout without an outage, if that is possible
link-block | if Corosync cannot reload because of {networks:and}, the nodes drop its packets there until step {number} is done, for at most {seconds} s; this can cost a node its quorum for about {loss_s:.0f} s
link-block/spare | if Corosync cannot reload because of {networks:and}, the nodes drop its packets there until step {number} is done, for at most {seconds} s; the other links keep the quorum
backup-link-closed | the links were changed without a backup link, because UDP port {ports} did not pass the test
    -> before the next change, open UDP 5405-5412 between the nodes
absent-member | {node} is skipped, but its Corosync is connected: it gets the changes made through /etc/pve, and only the other nodes confirm its links
    -> make its minion answer: salt {minion} test.ping
absent-member/unreached | {node} is skipped, and the changes made through /etc/pve do not reach it
network-dead | link {link} ({network}) will not connect {between}: the network is down or an address is missing; no step waits for it
"""  # noqa: E501
