# After the links, move the node names to the primary network, and update the certificate and the host key.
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
