"""Messages about the test of the links' UDP ports."""

TEXT = """
port-filtered | link {link}: UDP {port} from {nodes[0]} ({addresses[0]}) does not reach {nodes[1]} ({addresses[1]})
    -> {rule}
port-filtered/down | {network} is still down, or all its ports are blocked: nothing arrives in either direction between {pairs}
    -> repair {network}; a ban by CrowdSec or sshguard looks the same. If ping works there, open the ports: {command}
port-busy | link {link} was not tested on {nodes[0]}: {program} uses UDP {port} on {address}
    -> end that program, or choose another link number
port-busy/corosync |
    -> {salt-run:corosync.status}
port-suspect | link {link} ({network}) does not connect {nodes[0]} and {nodes[1]}: UDP {port} is filtered, or the network is down
    -> {rule}
port-suspect/open | link {link} ({network}) is down, but UDP {tested} arrives both ways: UDP {port} is filtered, or Corosync needs a moment
    -> on each node: nft list ruleset | grep {port}; then: {salt-run:corosync.status}
path-mtu-low | link {link}: only packets of up to {mtu} bytes arrive from {nodes[0]} at {nodes[1]}
    -> look for a tunnel or a wrong MTU on the way; Corosync itself adapts
probe-silent | {nodes[0]} did not test link {link}
    -> check its minion: salt {minion} test.ping
probe-silent/error | {nodes[0]} did not test link {link}: {error}
    -> repeat the command
probe-silent/apart | {nodes:and} did not test at the same time, so the path between them is untested
    -> repeat the command: one of their minions began late
link-probed | {summary}
ssh-refused | ssh does not reach {node} at {address} ({errors:;}): replication and migration would fail
    -> read sshd's log on {node}. {ban}
ssh-refused/login |
    -> on {node}, allow root's login from {sources:and} in sshd_config (PermitRootLogin, AllowUsers, Match). {ban}
ssh-refused/dropped |
    -> on {node}, allow root from {sources:and} in /etc/hosts.allow and /etc/security/access.conf; sshd's log says which of them refuses. {ban}
ssh-refused/closed |
    -> on {node}, ListenAddress in sshd_config must include {address}, and no ban or firewall may reject {sources:or} on TCP {port}. {ban}
ssh-refused/silent |
    -> allow TCP {port} from {sources:and} to {address} in your firewall (ufw, nftables or the provider's). If it is open, check ListenAddress in sshd_config on {node}. {ban}
ssh-refused/rules |
    -> open TCP {port} for the other nodes: salt {minion} state.apply corosync.firewall
ssh-refused/host-key |
    -> on {node}: pvecm updatecerts; if you did not change its key, find out who did
ssh-refused/port |
    -> on {source}, ssh uses port {port} for {address}, but {current} for the address that {node} has now. On each node, add {address} to the Host line with 'Port {current}' in ssh's configuration
forwarding-refused | sshd on {nodes:and} forbids forwarding on {network}. While the node names are there, live migration to {nodes:it|them} fails
    -> on {nodes:and}, allow it for root from {addresses:and} in sshd_config (AllowTcpForwarding, AllowStreamLocalForwarding, DisableForwarding, PermitOpen, Match); then: systemctl reload ssh
web-unreachable | port 8006 of {nodes:and} is closed on {network} ({errors:;}). While the node names are there, the web interface of other nodes cannot reach {nodes:it|them}
    -> on {nodes:and}, edit /etc/default/pveproxy: remove LISTEN_IP, and add {addresses:and} to any ALLOW_FROM; then: systemctl restart pveproxy. If it has neither, allow TCP 8006 from these addresses in your firewall (ufw, nftables or the provider's)
web-untested | port 8006 of {nodes:and} could not be tested on {network}
    -> if Proxmox VE's firewall is on, open the port for the other nodes before the next probe: {state}
primary-dead/probe | {network} is down between {between}, so SSH cannot be tested for layout {layout}
    -> see what to do now: {salt-run:corosync.status}; repeat the probe when {network} is repaired
substitute-closed | a failover uses {network} only as a last resort
    -> if it is closed on purpose, delete {network} from the addresses of each node in the pillar
substitute-closed/primary | SSH works over {primary}, which can take the node names in place of {network}
    -> if {network} is closed on purpose, set corosync:layouts:{layout}:primary to {primary}
substitute-closed/layout | SSH works over {primary}, which can take the node names in place of {network}
    -> if {network} is closed on purpose, copy the pillar's layout {home} as {layout}, with `primary: {primary}`

# phrases
ssh-ban | A refused login can earn a ban, which outlasts its cause ("Lift a ban" in firewall.md in the manual). To check, on {node}: journalctl -u ssh; fail2ban-client banned
rehearse | test the new corosync.conf and SSH
rehearsed | layout {layouts[0]} passed: {tested:;}
rehearsed/several | the failovers to {layouts:and} passed: {tested:;}
rehearsed/ports | UDP {ports:and} {ports:is|are} open
rehearsed/no-ports | links that are connected already need no port test
rehearsed/files | Corosync accepts {count} {count:file|files}
rehearsed/ssh | ssh connects over {networks:and}
port-on | {port} on {network}
not-rehearsed | not rehearsed yet: {layouts}
rule-to-add | on {node}, allow it: salt {minion} state.apply corosync.firewall; or add 'IN ACCEPT -source {source} -p udp -dport {ports}' to [RULES] in /etc/pve/firewall/cluster.fw; or, with nftables, '{version} saddr {source} udp dport {port} accept'; the provider's firewall may block it too, and so may a ban by CrowdSec or sshguard ("Lift a ban" in firewall.md in the manual)
probing | testing {links}
probing/new | testing {count} new {count:link|links}: {links}
probed | open both ways: {links}
probed/shut | link {link}: nothing arrives from {ways}
probed/down | link {link}: nothing arrives in either direction
probed/untested | link {link}: not tested between all nodes
from-to | {source} to {to}
"""  # noqa: E501
