# The name of the cluster and its normal layout. Highstate applies it, and `salt-run corosync.failback` returns to it.
include:
  - corosync.nodes
  - corosync.nominal
  - corosync.degraded
  - corosync.firewall

corosync:
  cluster_name: prod
  layout: nominal
