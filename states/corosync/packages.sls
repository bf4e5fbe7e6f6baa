# Proxmox VE already has these packages, so this state normally changes nothing.
corosync packages:
  pkg.installed:
    - pkgs: [corosync, iproute2, openssh-client]
    - refresh: False

{#- Only a failover under packet loss needs nft, so a node that cannot install it gets a warning and no failure. #}
{%- if not salt['file.file_exists']('/usr/sbin/nft') %}

corosync nftables:
  pkg.installed:
    - name: nftables
    - refresh: False
{%- if not opts['test'] %}
    - check_cmd: [/bin/true]

corosync without nftables:
  test.configurable_test_state:
    - changes: False
    - comment: nftables could not be installed
    - warnings: "A failover from a network that loses packets needs nft. On this node: apt update; apt install nftables"
    - creates: /usr/sbin/nft
    - require:
      - pkg: corosync nftables
{%- endif %}
{%- endif %}
