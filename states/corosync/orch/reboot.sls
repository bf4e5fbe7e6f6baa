{#- Reboot nodes one after the other:  salt-run state.orchestrate orch.reboot pillar='{"nodes": ["pve1", "pve2"]}'

    For each node, it runs the checks of corosync.ready, reboots the node, waits until the node has rejoined, and
    verifies the cluster. It stops at the first node that is not ready or does not come back. It installs no packages.

    Optional in the pillar: cluster, force, maintenance, timeout. `salt-run -d corosync.reboot` explains them.
    test=True shows whether each node is ready, and changes nothing. #}
{%- set given = {} %}
{%- for key in ('nodes', 'force', 'maintenance', 'cluster', 'timeout') if pillar.get(key) %}{% do given.update({key: pillar[key]}) %}{% endfor %}
reboot the nodes:
{%- if given.get('nodes') %}
  corosync_run.phase:
    - function: reboot
    - orchestration: reboot
    - arguments: {{ given | json }}
{%- else %}
  test.fail_without_changes:
    - name: >-
        which nodes? Give their names in the pillar:
        salt-run state.orchestrate orch.reboot pillar='{"nodes": ["pve1", "pve2"]}'
{%- endif %}
