{#- Fail over, by default to the layout that ends the outage:  salt-run state.orchestrate orch.failover

    It changes the Corosync links, moves the node names, checks the certificates, reloads pve-firewall, runs the
    replication jobs, and verifies every node. See phases.jinja.

    Run it again to resume. test=True shows what would be done, and changes nothing.
    Optional in the pillar: layout, skip, force, strategy, cluster, replication_timeout, until, why. Other keys are
    refused. `salt-run -d corosync.failover` explains them. Examples:
      salt-run state.orchestrate orch.failover pillar='{"skip": ["pve3"]}'
      salt-run state.orchestrate orch.failover pillar='{"until": "01:30", "why": "OVH ticket 4711"}'
    To fail over several clusters in parallel, set `cluster` to a list, or to `needed`. See master.md in the manual. #}
{%- set cluster = salt['pillar.get']('cluster', none) %}
{%- if cluster == 'needed' or (cluster is sequence and cluster is not string) %}
{%-   from 'corosync/orch/many.jinja' import many with context %}
{{ many('failover') }}
{%- else %}
{%- from 'corosync/orch/phases.jinja' import phases with context %}
{{ phases(salt['pillar.get']('layout', none), 'failover') }}
{%- endif %}
