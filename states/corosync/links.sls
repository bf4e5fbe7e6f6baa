{#- Keep the links of the pillar's layout, or those of the last failover. One node makes the change, and the others wait.
    Without quorum nothing is changed, unless the pillar has `corosync_degraded: true`. #}
links of the cluster:
  corosync.ring_layout:
    - degraded: {{ salt['pillar.get']('corosync_degraded', false) | json }}
