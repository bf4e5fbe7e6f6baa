"""Messages of the phases after the links: names, certificates, services, replication."""

TEXT = """
phase-failed/act | {text}: {node}: {error}
    -> correct it, then repeat the command
phase-failed/certificate | {node}: {problem}
phase-failed/shut | {node}: {why}, which would block pvecm updatecerts for 80 s
    -> first: {again}
phase-failed/hung | {node}: {why}, which would block pvecm updatecerts for 80 s
    -> on {node}: journalctl -u pve-cluster -n 20
phase-failed/console | {node} has not moved its names: {error}
    -> on {node}: {again}
phase-failed/ssh | {node} has not moved its names: {error}
    -> {again}
links-not-ready | layout {layout}: {open:;}
    -> first: {again}
datacenter-stays-secure | datacenter.cfg: the line `{key}` stays secure, because the node names do not return to the network on which it was insecure
    -> nothing to do; if their new network needs no encryption either, edit that line in /etc/pve/datacenter.cfg
datacenter-network-none/gone | datacenter.cfg: {used_by} stays on the network of the node names, because {network} is gone
    -> to give it a network again, set in /etc/pve/datacenter.cfg: `{used_by}: secure,network={successor}`
datacenter-unread | {node}: the networks of datacenter.cfg could not be checked: {error}
firewall-opened | the firewall accepts SSH and the web interface from all of {subnets}, because the node names are there
    -> to prevent that, add the nodes' addresses to the IP set management, and set the alias local_network in cluster.fw
host-key-differs | {problem}
    -> on {peer}: pvecm updatecerts; if you did not change its key, find out who did
certificate-kept/expired | the certificate of {node} has expired, and the cluster's CA did not issue it
    -> renew it where it was issued, or replace it: salt {minion} pve_certs.update force=True
certificate-kept/foreign | {node} keeps its certificate: the cluster's CA did not issue it
    -> Proxmox VE expects your own certificate in pveproxy-ssl.pem. To replace this one: salt {minion} pve_certs.update force=True
replication-failed | job {job} on {node}: {error}
    -> its log on {node}: /var/log/pve/replicate/{job}; after the repair: salt {minion} pvesr.run {job}
replication-failed/base |
    -> {advice}
replication-failed/exists |
    -> {target} has a copy that this job cannot continue. {advice}
replication-failed/feature |
    -> move this disk to ZFS storage, or leave it out of the replication: `replicate=0` in the settings of the disk
replication-failed/storage |
    -> Datacenter > Storage: enable it for {target}; then: salt {minion} pvesr.run {job}
replication-failed/network |
    -> datacenter.cfg sends it over {network}. To use the primary network, remove that setting in Datacenter > Options
replication-failed/space |
    -> free some disk space on {target} or {node}: zfs list -o space; then: salt {minion} pvesr.run {job}
replication-running | job {job} on {node}: {error}
    -> salt {minion} pvesr.status; when it has ended: {verify}
replication-hangs | {node}: {what}
replication-ended | {node} has ended the {kind} of job {job}, after {seconds} s without an answer from {address}
replication-unfreed | a replication may still hang on {node}: {error}
    -> salt {minion} pvesr.end_stalled
task-hangs | the migration of guest {guest} from {node} has had no answer from {address} for {seconds} s. {effect}, and the lock `migrate` stops its replication
    -> it continues after the repair, or fails by itself. Read its log before you stop it: the target may have the guest already. On {node}: pvenode task log '{task}'; if it has failed, end its import on {target}: salt-call --local pvesr.end_stalled
task-hangs/can-stop |
    -> it continues after the repair. While it hangs, you can stop it, and the guest stays on {node}: pvesh delete /nodes/{node}/tasks/{task}; then end its import, which could destroy a disk or block the guest, on {target}: salt-call --local pvesr.end_stalled
migration-target | the target
task-hangs/backup | a backup runs on {node}, and the server {address} has not answered for {seconds} s. It holds /var/run/vzdump.lock and its guest's lock `backup`, and a VM's writes may wait for it
    -> on {node}: pvenode task log '{task}'; to cancel it: pvesh delete '/nodes/{node}/tasks/{task}'
replication-held | HA is armed, so replication is left to its schedule
    -> to run it now despite the risk: {command}
replication-astray | job {job} on {node}: {error}
    -> first: {first}

# names and the primary network
check-names | check names and addresses
names-to | /etc/hosts: names point to {network}
names-to/node | /etc/hosts: names point to {network} on {node}
names-to/test | would point the names in /etc/hosts to {network} on {nodes}; {published}{data}
names-to/done | {network}, {published}{data}
names-to/already | already {network}, nothing was changed
names-to/services | {network}, but services still need a reload
names-to/data | {network}, but the network of replication in datacenter.cfg could not be changed
names-to/insecure | datacenter.cfg could not be set to `secure`, so the names were not moved
names-to/failed | /etc/hosts could not be changed on every node, so no address was published
names-to/stopped | the {nodes:name|names} of {nodes:and} {nodes:has|have} not moved for all nodes
data-network | check and update datacenter.cfg
data-network/replaced | ; datacenter.cfg: replication and migration leave {networks}
data-network/restored | ; datacenter.cfg: replication and migration return to {networks}
data-network/encryption-on | ; datacenter.cfg: `insecure` is set to `secure` until the names return
data-network/encryption-off | ; datacenter.cfg: `insecure` is restored
data-network/encryption-on/test | ; would set `insecure` to `secure` in datacenter.cfg until the names return
data-network/encryption-off/test | ; would restore `insecure` in datacenter.cfg
move-refused | {users} cannot move: {node} reaches {peers:and} at {old:and}, but not at {new:and}. Repair that network, or add {add:force=primary-dead}
move-refused/subnet | {users} cannot return to `network={subnet}` in datacenter.cfg: {node} reaches {peers:and} at {old:and}, but not at {new:and}. Repair that network, or give it up by deleting it from the pillar
move-refused/silent | {users} cannot move: {node} gets no answer from {new:or}. Repair that network, or add {add:force=primary-dead}
move-refused/ssh | {users} cannot move: {node} gets no answer from SSH at {new:or}. If that network is up, a firewall drops SSH, perhaps your hoster's. Admit SSH between the nodes there, or repair the network that has failed
move-refused/firewall | {users} cannot move: {node} gets no answer from SSH at {new:or}. If that network is up, Proxmox VE's firewall or your hoster's drops SSH. Admit SSH between the nodes there (the state corosync.firewall does that in Proxmox VE's), or repair the network that has failed
move-refused/unknown | {users} cannot move: {node} cannot test {subnet}, which the pillar does not list for it. Add that network to the pillar, or add {add:force=primary-dead}
data-network/replaced/test | ; would move replication and migration off {networks} in datacenter.cfg
data-network/restored/test | ; would move replication and migration back to {networks} in datacenter.cfg
access/kept | cluster.fw: only the nodes gain access; SSH and the web interface are open to {sources}
access/opened | the firewall opens SSH and the web interface to all of {sources}, unless you set the alias local_network
access/released | cluster.fw: the failover's {sources:entry|entries} for {sources} {sources:is|are} removed
access/closed | the firewall closes SSH and the web interface to {sources}, unless you add {sources:it|them} to the IP set management
nobody | no node
ha-stays | HA stays on
ssh-refused/given-up | a login on {network} has failed in an earlier highstate. Highstate does not try again, because each refused login can earn a ban
    -> on the master: {command}. It moves the names if SSH is mended, and otherwise names the cause
ssh-force | {remedy}. To move the names anyway, add {add:force={code}}
item-seen | {item} ({seen})

# services
reload-services | reload services
reload-services/node | reload the services of {node}
reload-services/failed | services on {nodes} still need a reload
reload-services/already | the services already use the current addresses
reload-services/done | {services:and} reloaded on {nodes}
reload-services/none | no service that needs a reload runs on {nodes}

# certificates
certificates/renew | renew the certificate
certificates/host-key | write the host key file
certificates/read | check the certificates
certificates/node | certificate and host key of {node}
certificates/address | Proxmox VE knows it as {address}, the layout has {wanted}: move_primary first
certificates/failed | certificates or host keys still need attention
certificates/already | valid, nothing was changed
certificates/kept | kept on {nodes}, nothing was changed
certificates/host-keys | host key file written on {nodes}; no new certificate
certificates/restored | an earlier one is back on {nodes}, which changes the fingerprint
certificates/unseen | replaced on {nodes}, where clients see your own certificate instead
certificates/done | new on {nodes}; API clients that pin the certificate need the new fingerprint

# the preview of the phases after the links
forecast/hosts | point the names in /etc/hosts to {network} on {nodes}
forecast/datacenter | change the network of replication and migration in datacenter.cfg
forecast/renew | renew on {nodes}, which changes the fingerprint
forecast/restore | put an earlier certificate back on {nodes}, which changes the fingerprint
forecast/unseen | replace on {nodes}, where clients see your own certificate instead
forecast/keep | keep on {nodes}
forecast/host-key | write the host key file of {nodes}
forecast/reload | reload pve-firewall on {nodes}
forecast/reload-proxy | ; reload pveproxy on {nodes}
forecast/reload-if-due | reload only what an earlier run left to reload
forecast/stalled | ; end the running {jobs:job|jobs} {jobs} if {jobs:it hangs|they hang}
forecast/jobs | run {jobs:job|jobs} {jobs}
forecast/verify | check every node
forecast/unknown | not known for {node}: {error}
forecast/refused | the run would change the links, and then stop at the node names
forecast/nothing | nothing to do

# replication, and the test of ports
replication | replication jobs
replication/failed | not finished
replication/jobs-failed | {jobs:job|jobs} {jobs:and} failed
replication/held | no job is started, because HA is armed and they share Corosync's last link
replication/waiting | no job is started, because a scheduled job is still running
replication/none | there are no jobs
replication/done | {job} {source} -> {target} over {data}
replication/broken | {job} {source} -> {target} FAILED
replication/running | {job} {source} -> {target} over {data}, still running
end-stalled | end replications that hang
end-stalled/ended | ended the hanging {jobs:job|jobs} {jobs}
stall/send | job {job} to {peer} hangs, and holds the lock of all jobs: {why}
stall/send/others | job {job} to {peer} hangs, and holds up {waiting}: {why}
stall/receive | the receive of job {job} hangs, and keeps {volume} busy: {why}
stall/unanswered | no answer from {address} for {seconds} s
stall/orphaned | its other end at {address} is gone
stall/unknown | it is not known whether a transfer hangs on {node}: {error}
job-failure | {cause}; next try at {time}
job-failure/pending | {cause}; next try within a minute
job-failure/ended | its transfer was stopped
test-links | test {count} {count:link|links}
test-links/none | nothing to test: the layout adds no link, and none of its links is down
"""  # noqa: E501
