{#- Join a reinstalled node to its cluster again:  salt-run state.orchestrate orch.rebuild pillar='{"node": "pve2"}'

    It writes the node's /etc/hosts, exchanges SSH keys with a member, and runs pvecm add over the active links. Then
    it checks the node's certificate, reloads the services, connects the node to a QDevice, and verifies every node.

    The node must be freshly installed, with its name, its addresses and a Salt minion. See nodes.md in the manual.
    Optional in the pillar: cluster, force. test=True shows what would be done, and changes nothing. #}
{%- set node = salt['pillar.get']('node', '') %}
{%- set given = {'node': node} %}
{%- for key in ('cluster', 'force') if pillar.get(key) %}{% do given.update({key: pillar[key]}) %}{% endfor %}
bring the node back:
{%- if node and node is string %}
  corosync_run.phase:
    - function: rebuild
    - orchestration: rebuild
    - arguments: {{ given | json }}
{%- else %}
  test.fail_without_changes:
    - name: >-
        which node? Give its name in the pillar:
        salt-run state.orchestrate orch.rebuild pillar='{"node": "pve2"}'
{%- endif %}
