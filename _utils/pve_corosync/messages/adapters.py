"""Messages about invalid arguments and settings, the lookup of a cluster's pillar, and the master."""

TEXT = """
# arguments and settings
argument-unknown | {function} has no argument {given}; allowed: {allowed}
    -> nothing was done; correct the argument and run it again
argument-unknown/call | {function}: {error}
    -> nothing was done
argument-bad | {argument}={given}{why}
    -> nothing was done; correct {argument}= and run the command again
argument-bad/no-key | minion={value!r} has no accepted key: nothing was done
    -> name a node's minion: salt-key -l acc
argument-bad/no-node | minion={value!r} is not a node of any cluster: nothing was done
    -> name a node's minion: salt-key -l acc
argument-bad/rebuild | {why}
    -> to do it anyway: {salt-run:corosync.rebuild NODE}
skip-unknown/argument | skip={given}: no such node; nodes: {allowed}
    -> correct skip=
setting-bad | pve_corosync:{key}: {given}; allowed: seconds, above 0 to 600, {or_duration}
    -> correct it in the master's configuration
setting-bad/minions | pve_corosync:minions: {given}; allowed: a glob such as 'pve*'
setting-bad/no-key | pve_corosync:{key}: unknown key, which is ignored; allowed: {known}
setting-bad/no-mapping | pve_corosync: {given} is not a mapping; allowed: {known}

# which cluster
cluster-none | no accepted minion that matches {glob!r} has the pillar `corosync` yet
    -> generate it: {salt-run:corosync.pillar 'pve*'} > /srv/pillar/corosync.sls, then add it to /srv/pillar/top.sls. If the pillar exists already, check the keys: salt-key -L
cluster-several | more than one cluster: {allowed}
    -> name one: {add:cluster={first}}; to see all: salt-run corosync.fleet
cluster-unknown | cluster {value!r} is in no pillar; known: {allowed}
    -> add {add:cluster={first}}
cluster-claimed | the pillars of cluster {cluster!r} have different nodes: {claims:;}; the pillar of {taken} is used
    -> give all nodes of the cluster the same pillar `corosync`, and remove it from all other minions
cluster-claimed/undecided | the pillars of cluster {cluster!r} have different nodes: {claims:;}
claim | {minions} {minions:has|have} the nodes {nodes}
no-grains | {text}; the master has no grains of {minions}
no-grains/more | {text}; the master has no grains of {minions} and {count} more
refresh-grains | if the pillar depends on grains: salt {target} saltutil.refresh_grains; otherwise {remedy}
encoding/utf-16 | the file is in UTF-16; save it as UTF-8
encoding/latin-1 | the file is in Latin-1 or another encoding that Salt cannot read; save it as UTF-8
pillar-misplaced | `{key}` is at the top level of the pillar, where it has no effect on the cluster
    -> indent it below `corosync:`
pillar-invalid | the pillar is invalid: {error}{used}
    -> correct it
pillar-render | the pillar of {minions} does not compile: {error}{used}
    -> correct it; salt-run pillar.show_pillar {minions[0]}
pillar-render/unrelated | the pillar of {minions} does not compile, but its key `corosync` is unchanged: {error}
pillar-render/late | the pillar of {minions} is slow to compile{used}
    -> check the servers that it reads from: time salt-run pillar.show_pillar {minions[0]}
using-pillar-copy | the pillar is slow, so this run uses its last good copy. To use a newer edit, first run: {refresh}
waiting-for-pillar | waiting for the pillar, which is slow to compile
pillar-render/no-grains | the pillar of {minions} may need grains; the master has none, and {minions:and} did not answer: {error}
    -> salt {minions[0]} test.ping; then run this command again
pillar-render/of-node | the pillar does not compile: {error}
    -> on the master: salt-run pillar.show_pillar {minion}
pillar-render/local | the pillar does not compile: {error}
    -> correct it in {folder}

# the master, and nodes without one
master-failed | the Salt master failed: {error}
    -> systemctl status salt-master; to see what a run did: salt-run corosync.journal; without a master, on a node: salt-call --local corosync.status
master-failed/file | the Salt master failed: {path}: {error}
master-failed/watch | the watch stopped its check: {error}
    -> {salt-run:corosync.watch_look}
minion-restarting | waiting for {minions:and}: the highstate has restarted the minion
orch-other | {names:and} on this master {names:is|are} not this project's; use the full names
    -> type the full name: {command}
watch-pillar | {why}
watch-pillar/lost | no node of cluster {cluster} has the pillar `corosync` any more
    -> restore its line in the pillar's top file, then: {salt-run:corosync.watch_look cluster={cluster}}
watch-refused | the move to layout {layout} failed: {why}
    -> see salt-run corosync.journal; the watch tries again by itself
watch-refused/by-hand |
    -> see salt-run corosync.journal; then: {command}
phase-failed/confirm | {node} did not accept the confirmation: {error}
    -> try again: {again}; to see the active layout: {salt-run:corosync.status}
peer-unreachable | {node}: {why}
login-not-tried | not asked, because this node is in no cluster and cannot log in there
login-given-up | {why} Gave up after {count} failed logins, which can earn a ban: see "Lift a ban" in firewall.md in the manual
lock-held | another run on this node is changing the links
    -> wait for it, then try again
lock-held/cluster | {why}; waited {seconds:.0f} s

# datacenter.cfg and PVE's firewall
datacenter-network-bad/node | datacenter.cfg: the network {network} for {used_by} is not a network: {error}
    -> choose another network in Datacenter > Options, or remove it there to use the primary network
datacenter-network-none/node | datacenter.cfg: no address of this node is in {network}, the network for {used_by}: jobs to this node fail
    -> choose another network in Datacenter > Options, or remove it there to use the primary network
datacenter-network-several/node | datacenter.cfg: this node has {count} addresses ({addresses}) in {network}, the network for {used_by}; Proxmox VE needs exactly one
    -> choose another network in Datacenter > Options, or remove it there to use the primary network
firewall-idle | cluster.fw has enable: 1, but pve-firewall does not run: nothing is protected
    -> systemctl start pve-firewall; or set enable: 0
firewall-local-network | cluster.fw has no alias local_network, so the whole network of each node's name may reach 8006, 3128, 5900-5999 and 60000-60050: on a public network, all neighbours
    -> in [ALIASES] of /etc/pve/firewall/cluster.fw: local_network CIDR, with the machines that may use these ports
"""  # noqa: E501
