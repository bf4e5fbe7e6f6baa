{#- Add a new node to the cluster:  salt-run state.orchestrate orch.add pillar='{"node": "pve4"}'

    It enters the node in /etc/hosts on all nodes, runs pvecm add over the active links, and verifies every node.
    The steps are those of rebuild.sls.

    The node must be in the pillar and freshly installed, with its name, its addresses and a Salt minion.
    See nodes.md in the manual.
    Optional in the pillar: cluster, force. test=True shows what would be done, and changes nothing. #}
{%- set node = salt['pillar.get']('node', '') %}
{%- set given = {'node': node} %}
{%- for key in ('cluster', 'force') if pillar.get(key) %}{% do given.update({key: pillar[key]}) %}{% endfor %}
let the node join:
{%- if node and node is string %}
  corosync_run.phase:
    - function: rebuild
    - orchestration: add
    - arguments: {{ given | json }}
{%- else %}
  test.fail_without_changes:
    - name: >-
        which node? Give its name in the pillar:
        salt-run state.orchestrate orch.add pillar='{"node": "pve4"}'
{%- endif %}
