{#- Fail back to the pillar's layout:  salt-run state.orchestrate orch.nominal

    It changes the Corosync links, moves the node names, checks the certificates, reloads pve-firewall, runs the
    replication jobs, and verifies every node. See phases.jinja.

    It is refused until the network is up between all nodes. test=True shows what would be done, and changes nothing.
    Optional in the pillar: layout, skip, force, strategy, cluster, replication_timeout.
    `salt-run -d corosync.failback` explains them.
    To fail back several clusters in parallel, set `cluster` to a list. See master.md in the manual. #}
{%- set cluster = salt['pillar.get']('cluster', none) %}
{%- if cluster == 'needed' or (cluster is sequence and cluster is not string) %}
{%-   from 'corosync/orch/many.jinja' import many with context %}
{{ many('nominal') }}
{%- else %}
{%- from 'corosync/orch/phases.jinja' import phases with context %}
{{ phases(salt['pillar.get']('layout', none), 'nominal') }}
{%- endif %}
