# The normal layout: Corosync, the node names and replication use the private network.
corosync:
  layouts:
    nominal:
      links:
        0: {network: vrack}
      primary: vrack
