# The failover layout: links, node names and replication use the public network. The private network stays as a standby
# link, so that status shows its repair. Link 0 has the traffic until the failback. If the public network is unstable,
# add `token: 10000` beside `links`: Corosync then waits longer before it drops a node, in this layout only.
corosync:
  layouts:
    degraded:
      links:
        0: {network: public}
        1: {network: vrack}
      primary: public
