"""Messages about generating the pillar for a running cluster."""

TEXT = """
adopt-none | no minion that matches {target!r} reported its facts: it is offline, or lacks this project's modules
    -> salt {minions} test.ping, then {sync:{target}}, then repeat the command
adopt-stopped | {node}: Corosync does not run, and its corosync.conf cannot be read, so its links are unknown
    -> if it is a member, restore its /etc/corosync/corosync.conf; otherwise leave it out of the pattern
adopt-stopped/fresh | {node} is in no cluster: it has no corosync.conf
    -> pvecm create NAME on one node, pvecm add on the others; then repeat this command
adopt-silent | {node} is a node of {cluster}, but did not answer: its minion id and its other networks are unknown
    -> salt '*' test.ping; then repeat the command
adopt-silent/offline | {node} is a node of {cluster}, but its minion {minion} is offline
    -> repeat the command when it is back. {otherwise}
adopt-silent/unknown | {node} is a node of {cluster}, but no minion that answers is that node
    -> repeat the command when it is back. {otherwise}
adopt-silent/unaccepted | {node} is a node of {cluster}, but the key of its minion {minion} is not accepted
    -> compare the fingerprint, accept it with salt-key -a {minion}, and repeat the command
adopt-silent/unmatched | {node} is a node of {cluster}, but {target!r} does not match its minion {minion}
    -> repeat the command with a pattern for all nodes
adopt-silent/keyless | {node} is a node of {cluster}, but no minion of {target!r} is that node
    -> start salt-minion there, accept its key (salt-key -L), and let the pattern match it. {otherwise}
adopt-without | If it stays away, first write {file} by hand, with all nodes and `skip: [{node}]`; see pillar.md in the manual
adopt-error | {minion}: {error}
    -> name the nodes' minions only, or {sync:{minion}}
adopt-error/nameless | {minion}: it did not report the name of its node
adopt-unlisted | {older:and} {older:runs|run} an older corosync.conf than {node} has, and that file does not list {node}
    -> if {node} is no member, leave it out of the pattern. Otherwise stop Corosync on {older:and}, which ends any quorum there, and repeat the command
adopt-twice | {minions:and} both are node {node}
    -> repeat the command with a pattern that matches only the real one. Do not start Corosync on a clone
adopt-twice/stopped | {minion} answers as node {node}, but its Corosync is stopped while the other nodes are connected to {node}: it is another machine, such as a clone
    -> start salt-minion on the real {node}, accept its key, and repeat the command without the clone. Do not start Corosync on a clone. If you have only just stopped Corosync, repeat the command
adopt-several | several clusters: {which:;}
    -> name the minions of one: salt-run corosync.pillar '{minions}' tgt_type=list
adopt-several/alike | several clusters: {which:;}
    -> name the minions of one: salt-run corosync.pillar '{minions}' tgt_type=list; a master needs a different name for each cluster
conf-none/adopt | no node has a copy of corosync.conf that parses
    -> salt '*' corosync.facts; then correct /etc/corosync/corosync.conf on one node
adopt-renumbered | no node has or configures its address of link {link} any more ({old}). The pillar moves that link to {network}, where the node names are
    -> if the link belongs on another network, correct the pillar before you apply it
adopt-renumbered/unsure | no node has its address of link {link} ({old}), and the pillar keeps these as network {network}
    -> repair that network. If it has a new subnet instead, the pillar lists that as another network: put its name in place of {network} below corosync:layouts, and keep only one link on it. Then delete the addresses on {network} below corosync:nodes
adopt-edit | corosync.conf ({where}) differs from this pillar, which describes what the cluster runs. If that is an edit by hand, a highstate would undo it
    -> to keep a change of the links, make it in the pillar first. Repeat any other change in /etc/pve/corosync.conf afterwards
adopt-cluster | {cluster}: {minions}
adopt-correct | correct it in /etc/pve/corosync.conf, with config_version {version}; then repeat the command

# the protection
protect-link | the second link is on {network}, {why}
    -> check that it shares no switch with the first; you can name another network in the pillar
protect-why/only | the only network of all nodes that does not use the cards of {first}
protect-why/used | which does not use the cards of {first}, and which the nodes already use between them. {others:and} would do, too
protect-why/ranked | which does not use the cards of {first}, and is the likeliest to connect the nodes. {others:and} would do, too
protect-why/cards | which protects against a failure of {first}, but not of its cards. No network on other cards connects all nodes
protect-why/routed | which may or may not use the cards of {first}
protect-shared/routed | on {nodes:and}, routes decide which cards {networks:and} {networks:uses|use}: the address is on a loopback or dummy interface
    -> check with `ip route get` that the two links leave by different cards
protect-shared | {network} also carries {users:and}. That traffic can delay Corosync, which uses this link only while {first} is down
    -> if you can, give the second link a network of its own; see links.md in the manual
protect-shared/tunnel | {network} is a tunnel on {nodes:and}. Its service must run before Corosync can use it, and its latency may be too high
    -> check that a ping over it takes less than 5 ms, or name another network in the pillar
protect-shared/foreign | on {nodes:and}, the address on {network} comes from DHCP or another program. The link fails if it changes, or is late at a boot
    -> set it in /etc/network/interfaces, or name another network in the pillar
adopt-public | layout {layout} prefers the PUBLIC network {network} to {private}, as after a failover by hand. So no failback leaves {network}
    -> unless you want that, edit {layout} in the pillar once {private} works: give link {link} the highest `priority`, and check `primary`. Then: {salt-run:corosync.failback}
adopt-public/swap |
    -> unless you want that, swap the names {layout} and {failover} below `layouts` in the pillar once {private} works. Then: {salt-run:corosync.failback}
protect-public | {network} is a PUBLIC network. Corosync encrypts its traffic, and highstate closes its ports to all but the nodes
    -> if your provider has a firewall, allow UDP 5405-5444 between the nodes
protect-untested | the link on {network} is not tested: not all nodes got an answer there, perhaps because of a firewall
    -> allow SSH and UDP 5405-5444 between the nodes, and test it before the highstate: {salt-run:corosync.probe}
protect-no-network | a failure of {network} still costs quorum: no independent network can have a second link
    -> connect the nodes by a second network on other cards; see links.md in the manual
protect-no-network/failover | no network of the pillar can replace {network}
    -> connect all nodes by a second network, and add its addresses to the pillar; see links.md in the manual
protect-no-network/cards | a failure of the cards of {network} still costs quorum: all links use them
protect-no-network/unencrypted | a failure of {network} still costs quorum: the other networks are public, and Corosync does not encrypt
    -> set secauth: on in corosync.conf, or connect the nodes by a second private network
protect-master | the master reaches the nodes over {network}, so the watch cannot act if that fails. Quorum stays, but names and replication do not move
    -> let the minions reach the master over another network, or keep a console ready; see install.md in the manual
protect-master/cards | the master reaches the nodes over the cards of {network}, so the watch can act if {network} fails alone, but not if those cards fail
protect-master/quorum | the master reaches the nodes over {network}, so the watch cannot restore quorum if that fails

# comments above the pillar
adopted | Cluster {cluster}, as its nodes report it. Networks are named after their interfaces. If you rename one, rename it everywhere.
adopted-layout | `{layout}` is the active layout.
adopted-layout/protected | `{layout}` is the active layout, with the protection added.
adopted-protection | Protection: {text}.
adopted-damage | WARNING: {text}; {remedy}.
adopted-failover | `{layout}` is the layout to fail over to when {first} is down: {second} takes over. Test its ports: {salt-run:corosync.probe {layout}}
adopted-failover/more | `{layout}` is the layout to fail over to when {first} is down: {second} takes over. {more:and} could, too: choose the network that does not fail with {first}. Test its ports: {salt-run:corosync.probe {layout}}
adopted-failover/together | `{layout}` is the layout to fail over to when {first} is down: {second} takes over. It is on the same cards ({cards:and}), so both can fail together: no network on other cards connects all nodes. Test its ports: {salt-run:corosync.probe {layout}}
adopted-failover/none | There is no layout to fail over to: no second network beside {first} connects all nodes.
adopted-failover/needless | If {first} fails, the link on {second} keeps quorum without a failover. `{layout}` moves Corosync's traffic there beforehand, for planned work. For other outages, status names a derived layout.
first-plan | Applying it would: {steps:;}.
first-plan/refused | Applying it would be refused now:
first-plan/empty | Applying it leaves corosync.conf as it is.
first-highstate | The first highstate also loads firewall rules, enters all nodes in /etc/hosts, and restarts the minions.
note-no-link-0 | corosync.conf has no link 0 (ring0_addr), by which corosync counts the votes: link {link} becomes link 0
note-down | link {link} ({network}) is down. Repair it; or, if it is connected only at times, add `optional: true` to it in each layout
note-apart | {network} gets no link and no layout, because it does not connect all nodes now. After its repair, run corosync.pillar again
note-apart/false | {network} ({which}) is left out: the nodes do not reach each other there. If a firewall is the cause, open it and run corosync.pillar again
note-device | device: add `minion`, the id of the Salt minion on the arbiter's machine, for corosync.device
note-device/host | the quorum device stays as it is: its host is {host}, which is not an IP address
note-device/unset | the quorum device stays as it is: its host is not set
note-option | link {link}: {key} {value} is active, but left out here; allowed for {name}: {allowed}
note-option/pair | link {link}: {key} {value} is active, but left out here; allowed for {name}: {allowed}, and only if both ping_interval and ping_timeout are set
note-names | node names resolve to addresses that no interface has ({which}), so the pillar leaves these out. Once it is in place, move the names: {salt-run:corosync.move_primary}
note-addresses | network {network}: {node} is at {address}; left out: {others} on the same card
"""  # noqa: E501
