# After the links, move the node names to the primary network, and check the certificate and the host key.
# The node that is the last to do so removes the backup link.
include:
  - corosync.links

names of the cluster:
  pve_node.primary:
    - require:
      - corosync: links of the cluster

certificate and host key:
  pve_node.trusted:
    - require:
      - pve_node: names of the cluster

backup link of the cluster:
  corosync.backup_link_removed:
    - require:
      - pve_node: names of the cluster
