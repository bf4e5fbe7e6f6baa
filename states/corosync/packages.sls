# Proxmox VE already has these packages, so this state normally changes nothing.
corosync packages:
  pkg.installed:
    - pkgs: [corosync, iproute2, openssh-client]
    - refresh: False
