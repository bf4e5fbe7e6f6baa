# Everything that a node needs, in this order: packages, firewall, quorum device, links, authkey, node names and
# certificate. corosync.minion, corosync.watch and corosync.metrics are optional, and not included.
include:
  - corosync.packages
  - corosync.firewall
  - corosync.device
  - corosync.links
  - corosync.key
  - corosync.names
