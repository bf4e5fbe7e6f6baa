"""Messages about setting up, changing and removing a quorum device."""

TEXT = """
device-none | the pillar has no corosync:device, so the quorum device stays as it is
    -> add `device: {{host: ADDRESS, minion: ID}}` below corosync; or `device: false` for none
device-not-whole | this needs quorum on all nodes: {why:;}
    -> first: {salt-run:corosync.status}
device-not-whole/silent | {nodes:and} {nodes:does|do} not answer
    -> start {nodes:and}; or add {nodes:and} to the list corosync:skip in the pillar
device-not-whole/needed | {others:and} {others:has|have} no majority without {nodes:and}, and a change of the quorum device interrupts its vote
    -> start {nodes:and}; if it is gone for good: {salt-run:corosync.remove {nodes[0]}}
device-not-whole/skipped | {others:and} {others:has|have} no majority without {nodes:and}, and {returned[0]} is skipped although it runs
    -> remove {returned[0]} from skip
device-not-whole/heirs | the quorum device cannot change while {nodes:and} {nodes:is|are} offline: the arbiter could then give {nodes:it|them} a quorum of {nodes:its|their} own
    -> start {nodes:and}; if it is gone for good: {salt-run:corosync.remove {nodes[0]}}
device-not-whole/no-layout | no layout of the pillar is active on all nodes, and this command moves no links
    -> first: {salt-run:corosync.plan}
node-skipped/device | {node} is skipped: it keeps its old corosync.conf, and its old state of the quorum device
    -> once it is back: salt {minion} corosync.apply rejoin=True; then: {salt-run:corosync.device}
device-odd | {cluster} has an odd number of nodes ({nodes}): a quorum device would not help, and would weaken it while the arbiter is down
    -> set corosync:device to false in the pillar
device-odd/unjoined | {cluster} has an odd number of nodes ({nodes}) until {new[0]} has joined
    -> first: {salt-run:corosync.rebuild {new[0]}}
device-refused/votes | every node must have one vote (quorum_votes), but there are: {uneven}
    -> set quorum_votes to 1 in /etc/pve/corosync.conf, with a higher config_version
device-refused/start | Corosync would not start again: {why}
    -> remove {key} from /etc/pve/corosync.conf, with a higher config_version
device-refused/name | the cluster name {cluster} cannot be the name of a certificate, which a quorum device needs
    -> set corosync:device to false
device-refused/minion | corosync:device:minion is missing: the arbiter's machine has to sign certificates
    -> add the id of its Salt minion to the pillar. If it has none, on the arbiter: apt install corosync-qnetd; on {nodes:and}: apt install corosync-qdevice; then on {nodes[0]}: pvecm qdevice setup {host}
device-refused/minion-repair | corosync:device:minion is missing: the arbiter's machine has to sign certificates
    -> add the id of its Salt minion to the pillar. If it has none, {setup}
device-refused/prefer | the quorum device prefers another node than the pillar does. Without corosync:device:minion, you must change that by hand
    -> set `tie_breaker: {value}` in the section quorum.device.net of /etc/pve/corosync.conf, with a higher config_version; then on {nodes:and}: systemctl restart corosync-qdevice
device-network | the arbiter {host} is on {network}, the network of the links: both would fail at the same time
    -> give corosync:device:host an address on another network
device-network/existing | the arbiter {host} is on {network}, the network of the links: it helps if a node fails, but not if {network} does
device-arbiter | {nodes:and} {nodes:does|do} not reach the arbiter {host} on TCP port {port}
    -> salt {minion} service.start {service}; if it runs, open the port for the nodes
device-arbiter/namesake | the arbiter {host} serves another cluster that is called {cluster}, too
    -> use another arbiter: it knows a cluster by its name only

# phrases
device-by-hand | on {nodes:and}: apt install corosync-qdevice; then on {nodes[0]}: ssh-copy-id -i /root/.ssh/id_rsa root@{host} && ssh -o BatchMode=yes root@{host} corosync-qnetd-tool -s && pvecm qdevice remove && pvecm qdevice setup {host}
device-read-only | {nodes:and} {nodes:has|have} no quorum, or cannot write to /etc/pve
votes-of | {total} of {expected}

# a run
install | install {package}
install/on | install {package} on {node}
device-installed | refused after {package} was installed on {node}; the cluster is unchanged
device-certificates | certificates for {nodes}
device-request | {node} asks the arbiter for a certificate
device-certificate | {node} installs its certificate
device-start | start {service}
device-start/on | start {service} on {nodes}
device-stop | stop {service}
device-stop/on | stop {service} on {nodes}
device-forget | remove its certificates
device-forget/on | remove certificates on {nodes}
device-there | {cluster} has its quorum device
device-gone | {cluster} has no quorum device
device-votes | {cluster} has a vote of the arbiter {host}
device-same | {state}: nothing to do
device-done | {state}: {votes} votes
device-no-quorum | no quorum on {nodes}: {salt-run:corosync.status}
device-no-vote | the arbiter {host} gives no vote to {nodes}
device-no-vote/after | the arbiter {host} gives no vote to {nodes} after {seconds} s: on {nodes[0]}: corosync-qdevice-tool -s; on the arbiter: journalctl -u corosync-qnetd
arbiter-silent | {minion}, the arbiter's minion, does not answer: salt {minion} test.ping
arbiter-without-tls | corosync-qnetd on {minion} serves clients without TLS, in spite of {path}: start it with the option -s req
arbiter-unknown | the master knows {count} minions with the address {host}
arbiter-failed | {minion}: {what}: {error}
exit-code | exit code {code}
"""  # noqa: E501
