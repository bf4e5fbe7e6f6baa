# Allow Corosync's UDP ports only between the nodes, on every network in the pillar and at every address in use. The
# rules go into cluster.fw if the Proxmox VE firewall protects the node, otherwise into an nftables table. With the
# Proxmox VE firewall, host.fw also accepts the replies of the Salt master.
#
# Optional in the pillar:
#   corosync:firewall:management  CIDRs that may use SSH in addition to the nodes. Without it, SSH is not restricted.
#   corosync:firewall:ssh         `open` never restricts SSH. Default: `peers`.
#   corosync_confirm              Seconds after which a change to the table is rolled back, unless you run
#                                 salt 'pve*' pve_firewall.confirm
# Without corosync_confirm, a change to the table is rolled back if the master can no longer be reached.
corosync-firewall:
  pve_firewall.managed: []
