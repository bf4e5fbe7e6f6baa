{#- Remove a node from the cluster:  salt-run state.orchestrate orch.remove pillar='{"node": "pve3"}'

    It checks that no guest or replication job needs the node, and takes the node out of corosync.conf, usually with
    pvecm delnode. Then it checks on every other node that the node is gone.

    The node must be offline.
    Optional in the pillar: cluster, force. test=True shows what would be done, and changes nothing. #}
{%- set node = salt['pillar.get']('node', '') %}
{%- set given = {'node': node} %}
{%- for key in ('cluster', 'force') if pillar.get(key) %}{% do given.update({key: pillar[key]}) %}{% endfor %}
take the node out:
{%- if node and node is string %}
  corosync_run.phase:
    - function: remove
    - orchestration: remove
    - arguments: {{ given | json }}
{%- else %}
  test.fail_without_changes:
    - name: >-
        which node? Give its name in the pillar:
        salt-run state.orchestrate orch.remove pillar='{"node": "pve3"}'
{%- endif %}
