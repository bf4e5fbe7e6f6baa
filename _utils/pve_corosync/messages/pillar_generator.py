"""Messages about generating the pillar for a running cluster."""

TEXT = """
adopt-none | no minion that matches {target!r} reported its facts: it is offline, or lacks this project's modules
    -> salt {minions} test.ping, then {sync:{target}}, then repeat the command
adopt-stopped | {node}: Corosync does not run, so its links are unknown
    -> on {node}: systemctl status corosync
adopt-stopped/fresh | {node} is in no cluster: it has no corosync.conf
    -> pvecm create NAME on one node, pvecm add on the others; then repeat this command
adopt-silent | {node} is a node of {cluster}, but did not answer: its minion id and its other networks are unknown
    -> salt '*' test.ping; then repeat the command
adopt-error | {minion}: {error}
    -> name the nodes' minions only, or {sync:{minion}}
adopt-error/nameless | {minion}: it did not report the name of its node
adopt-twice | {minions:and} both are node {node}
    -> name the minions of one cluster
adopt-several | several clusters: {which:;}
    -> name the minions of one: salt-run corosync.pillar '{minions}' tgt_type=list
adopt-several/alike | several clusters: {which:;}
    -> name the minions of one: salt-run corosync.pillar '{minions}' tgt_type=list; a master needs a different name for each cluster
conf-none/adopt | no node has a copy of corosync.conf that parses
    -> salt '*' corosync.facts; then correct /etc/corosync/corosync.conf on one node
adopt-cluster | {cluster}: {minions}
adopt-correct | correct it in /etc/pve/corosync.conf, with config_version {version}; then repeat the command

# comments above the pillar
adopted | Cluster {cluster}, as its nodes report it. Networks are named after their interfaces. If you rename one, rename it everywhere.
adopted-layout | `{layout}` is the active layout.
adopted-failover | `{layout}` is the layout to fail over to when {first} is down: {second} takes over. Test its ports: {salt-run:corosync.probe {layout}}
adopted-failover/more | `{layout}` is the layout to fail over to when {first} is down: {second} takes over. {more:and} could, too: choose the network that does not fail with {first}. Test its ports: {salt-run:corosync.probe {layout}}
adopted-failover/together | `{layout}` is the layout to fail over to when {first} is down: {second} takes over. It is on the same cards ({cards:and}), so both can fail together: no network on other cards connects all nodes. Test its ports: {salt-run:corosync.probe {layout}}
adopted-failover/none | There is no layout to fail over to: no second network beside {first} connects all nodes.
adopted-failover/needless | If {first} fails, the link on {second} keeps quorum without a failover. `{layout}` moves Corosync's traffic there beforehand, for planned work. For other outages, status names a derived layout.
first-plan | Applying it would: {steps:;}.
first-plan/refused | Applying it would be refused now:
first-plan/empty | Applying it changes nothing.
note-no-link-0 | corosync.conf has no link 0 (ring0_addr), by which corosync counts the votes: link {link} becomes it
note-down | link {link} ({network}) is down. Repair it; or, if it is connected only at times, add `optional: true` to it in each layout
note-device | device: add `minion`, the id of the Salt minion on the arbiter's machine, for corosync.device
note-device/host | the quorum device stays as it is: its host is {host}, no IP address
note-device/unset | the quorum device stays as it is: its host is not set, no IP address
note-option | link {link}: {key} {value} is active, but left out here; allowed for {name}: {allowed}
note-option/pair | link {link}: {key} {value} is active, but left out here; allowed for {name}: {allowed}, with the other of the pair
note-names | node names lead to addresses that no interface has ({which}): they are no network; with this pillar in place, move the names: {salt-run:corosync.move_primary}
note-addresses | network {network}: {node} is at {address}; left out: {others} on the same card
"""  # noqa: E501
