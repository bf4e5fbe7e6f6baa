"""Messages about this project's firewall rules."""

TEXT = """
firewall-missing | Corosync has a link on a public network, and its ports on {nodes:and} are open to everyone

# verdicts
firewall/links | {cluster} {quorum}: the firewall rules of pve-corosync on {nodes:and} drop Corosync's packets from {members:and}. Update them:
firewall/ssh | {cluster} has quorum, but the firewall rules of pve-corosync on {nodes:and} drop SSH from {members:and}. Update them:
firewall/pending | a highstate adds the links together with their firewall rules: {command}
"""  # noqa: E501
