"""Messages about an invalid pillar: each problem, its place and the allowed values."""

TEXT = """
# any key
pillar-missing | {place} is missing or empty; allowed: {allowed}
    -> add {place} to the pillar
pillar-missing/cluster_name |
    -> copy it from `Name:` of pvecm status
pillar-missing/nodeid |
    -> copy it from the nodelist of /etc/corosync/corosync.conf
pillar-missing/layout |
    -> name the layout that the cluster normally uses
pillar-masked | {place} has only asterisks: Salt masked the pillar; allowed: {allowed}
    -> read it with pillar.raw or __pillar__, not with pillar.get
pillar-type | {place}: {given!r} is not allowed; allowed: {allowed}
    -> correct {place} in the pillar
pillar-type/mapping | {place}: {given!r} is not a mapping; allowed: {allowed}
pillar-type/of-list | {place}: {given!r} is a list; allowed: {allowed}
    -> write `KEY: …` in place of each dash
pillar-type/link | {place}: {given!r} is not a mapping; allowed: {allowed}
    -> write {{network: {given}}}
pillar-type/list | {place}: {given!r} is not a list; allowed: {allowed}
    -> write [{given!s}]
pillar-type/text | {place}: {given!r} is not text; allowed: {allowed}
    -> put quotes around it: {quoted}
pillar-type/minion | {place}: {given!r} is not a minion id; allowed: {allowed}
    -> remove it if the id is the node's name
pillar-type/network | {place}: {given!r} is not a network name; allowed: {allowed}
pillar-type/network-no-text | {place}: YAML reads the network's name as {given!r}, which is not text; allowed: {allowed}
    -> put quotes around the name, also where a layout has it
pillar-type/shell | {place}: {given!r} has characters with a meaning in a shell
    -> in commands that you copy, write {quoted}
pillar-unknown-key | {place}: unknown key {given!r}; allowed: {allowed}
    -> remove {given!r} in {section}
pillar-unknown-key/near |
    -> rename {given!r} to {near[0]!r} in {section}
pillar-unknown-key/twice | {place}: the key `corosync` is there twice; allowed in the first one: {allowed}
    -> remove one of the two lines `corosync:`
write | write {name!r}
more-problems | and {count} more problems; the next one: {text}

# cluster and nodes
cluster-name-bad | {place}: {given!r} cannot be a value in corosync.conf; allowed: {allowed}
    -> copy it from `Name:` of pvecm status
cluster-name-odd | {place}: `pvecm create` would refuse {given!r}; allowed: {allowed}
    -> nothing to do if the cluster has that name
node-name-bad | {place}: {given!r} is not a node name; allowed: {allowed}
    -> use the short host name that `pvecm nodes` prints
node-name-bad/no-text | {place}: {given!r} is not text; allowed: {allowed}
    -> put quotes around it: '{given}'
nodeid-bad | {place}: {given!r} is not allowed; allowed: {allowed}
    -> copy it from the nodelist of /etc/corosync/corosync.conf
nodeid-duplicate/pillar | {place}: {given!r} is already used at {first}; allowed: {allowed}
    -> correct {place} or {first}
minion-duplicate/pillar | {place}: {given!r} is already used at {first}; allowed: {allowed}
    -> correct {place} or {first}
address-duplicate/pillar | {place}: {given!r} is already used at {first}; allowed: {allowed}
    -> correct {place} or {first}
address-shared/pillar | {place}: {given!r} is already used at {first}; allowed: {allowed}
    -> nothing to do if the node has no other; these links fail together there
address-missing | {place} is missing, and {user} needs it; allowed: {allowed}
    -> add {place} to the pillar
address-missing/empty | {place} is empty; allowed: {allowed}
    -> set {place}, or remove it
address-host-name | {place}: {given!r} is a host name, and slow DNS would stall Corosync; allowed: {allowed}
    -> use the address: getent ahosts {given}
address-unusable | {place}: {given!r} is a {kind} address, which other nodes cannot reach; allowed: {allowed}
    -> correct {place} in the pillar
address-unusable/link-local | {place}: {given!r} is a link-local address, which is not supported; allowed: {allowed}
address-bad | {place}: {given!r} is not an IP address; allowed: {allowed}
    -> correct {place} in the pillar
skip-unknown/not-in-pillar | {place}: {given!r} is not a node of the pillar; allowed: {allowed}
    -> remove {value} from skip in the pillar, or correct the name

# layouts and links
layout-unknown | layout {value!r} is not in the pillar; allowed: {allowed}
    -> name one of: {allowed}; or add corosync:layouts:{value}
layout-unknown/redundant | {down:and} {down:is|are} down, but no failover is needed: Corosync, the node names, migration and replication work without {down:it|them}
    -> repair {down:and}; to leave a network for that work, name one of: {allowed}
layout-unknown/failover | no failover is needed, and the pillar has no layout {value!r} for planned work
    -> to leave a network before planned work, name one of: {allowed}
layout-unknown/not-in-pillar | {place}: {given!r} is not a layout of the pillar; allowed: {allowed}
    -> name the layout that the cluster normally uses
network-unknown/not-in-pillar | {place}: {given!r} is not a network of the pillar; allowed: {allowed}
    -> add it to corosync:nodes:*:addresses
family-mixed/pillar | {place}: network {network!r} mixes IPv4 and IPv6 ({given}); allowed: {allowed}
    -> give every node an address of one family on {network!r}
link-count | {place} has no link; allowed: {allowed}
    -> add link 0 to {place}
link-number-bad | {place}: {given!r} is not a link number; allowed: {allowed}
    -> correct {place} in the pillar
link-number-duplicate | {place}: link {value} is already in {given}; allowed: {allowed}
    -> renumber or remove {place}
ring0-missing | {place} has no link 0, only {given}; allowed: {allowed}
    -> give one of the links of {place} the number 0
network-twice | {place}: {given!r} is already the network of {first}; allowed: {allowed}
    -> remove {here} or {first}
option-unknown | {place}: unknown key {given!r}; allowed: {allowed}
    -> remove {given!r} in {section}
option-unknown/near |
    -> rename {given!r} to {near[0]!r} in {section}
option-range | {place}: {given!r} is not allowed; allowed: {allowed}
    -> correct {place} in the pillar
option-range/pongs | {place}: Corosync does not start with {given} and a token timeout of {token} ms; {most} is used; allowed: {allowed}
    -> set {place} to {most} or less; or set corosync:token to {least} or more
option-range/port | {place}: {value} is a port of other services and cannot be tested before the link is used; better: {least} to 65535
    -> choose a port from {least}; the default is 5405 + link number
option-port-shared | {place}: {other} already uses UDP port {given} on {address} of {node}; allowed: {allowed}
    -> change the port of {here} or {other}
option-pair | {place}: {option} {given!r} needs {missing}
    -> add {missing} to {place}
option-timeout-short | {place}: ping_timeout {ping_timeout} ms is shorter than ping_interval {ping_interval} ms
    -> set ping_timeout to {least} or more
option-deprecated | {place}: sctp is deprecated; allowed: udp
    -> remove {place}; udp is the default
option-priority-zero | {place}: Corosync turns 0 into 1; the highest priority wins
    -> use 1 to 255

# firewall, watch, quorum device
firewall-value | {place}: {given!r} is not allowed; allowed: {allowed}
    -> correct {place} in the pillar
firewall-value/address | {place}: {given!r} is neither an address nor a CIDR; allowed: {allowed}
firewall-value/everything | {place}: {given!r} allows everybody; allowed: {allowed}
    -> to leave ssh as it is: `ssh: open`
watch-value | {place}: {given!r} is not allowed; allowed: {allowed}
    -> correct {place} in the pillar
watch-value/not-in-pillar | {place}: {given!r} is not a layout of the pillar; allowed: {allowed}
device-value/not-in-pillar | {place}: {given!r} is not a node of the pillar; allowed: {allowed}
    -> correct {place} in the pillar
device-value/on-node | {place}: {given!r} belongs to {node}: if it fails, two votes are lost; allowed: {allowed}
    -> correct {place} in the pillar
"""  # noqa: E501
