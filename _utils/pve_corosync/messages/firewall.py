"""Messages about this project's firewall rules."""

TEXT = """
ban-tool | {tool} on {nodes:and} does not exempt the other nodes, so one refused login can get a node banned
ban-tool/sshguard |
    -> add these lines to /etc/sshguard/whitelist, and restart sshguard:
ban-tool/fail2ban |
    -> add this line under [DEFAULT] in /etc/fail2ban/jail.local, or its addresses to each ignoreip that you have, and reload fail2ban:
ban-tool/crowdsec |
    -> create the whitelist of "Hardened hosts" in firewall.md in the manual with this line, and reload crowdsec:
firewall-missing | Corosync has a link on a public network, and its ports on {nodes:and} are open to everyone
firewall-missing/failed | Corosync has a link on a public network, and its ports on {nodes:and} could not be closed to others: {error}
    -> on {nodes:and}, install nftables if it is missing, then type: salt-call --local pve_firewall.close_ports
firewall-missing/removed | the firewall on {nodes:and} may still admit the addresses of {removed}: {error}
    -> keep {removed} in the pillar for now, and repeat this command
mail-subject/unencrypted | a public link is not encrypted
mail-subject/ports | {cluster}: Corosync's ports are open to everyone
node-dismissed | close the firewall to the addresses of {node}
ports-closed | close Corosync's ports to all but the nodes
task/pve_firewall.close_ports | close Corosync's ports to all but the nodes

# verdicts
health/crypto | Corosync shows the cluster's keys in /etc/pve/priv to a public network, because its link at {addresses:and} is not encrypted. While all nodes are connected and have the same authkey, edit /etc/pve/corosync.conf: set `secauth: on` in totem, delete `crypto_cipher: none` and `crypto_hash: none`, and raise config_version; see "Encrypt Corosync's traffic" in safety.md in the manual
firewall/links | {cluster} {quorum}: the firewall rules of pve-corosync on {nodes:and} drop Corosync's packets from {members:and}. Update them:
firewall/ssh | {cluster} has quorum, but the firewall rules of pve-corosync on {nodes:and} drop SSH from {members:and}. Update them:
"""  # noqa: E501
