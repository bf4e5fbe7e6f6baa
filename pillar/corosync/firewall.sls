# SSH is allowed from the nodes and from these addresses, here the Salt master. [] allows only the nodes.
# Add your own machines before you apply a copy of this file, or it locks you out.
# Without `management`, SSH is not restricted.
corosync:
  firewall:
    management: [198.51.100.10]
