# Everything that a node needs, in this order: packages, firewall, quorum device, links, authkey, node names and
# certificate. corosync.minion, corosync.watch and corosync.metrics are optional, and not included.
{%- set parts = ['packages', 'firewall', 'device', 'links', 'key', 'names'] %}
include:
{%- for part in parts %}
  - corosync.{{ part }}
{%- endfor %}

{#- A target that is too wide must not make a node of a machine. One that was never synced lacks the function. #}
{%- if 'corosync.check_new_node' in salt %}
{%-   set problems = salt['corosync.check_new_node']() %}
{%- elif 'corosync' in pillar or salt['file.file_exists']('/etc/corosync/corosync.conf') %}
{%-   set problems = [] %}
{%- else %}
{%-   set problems = ['This machine belongs to no cluster, and has no pillar `corosync`. Check the target.'] %}
{%- endif %}
{%- if problems %}

corosync-pillar:
  test.fail_without_changes:
    - comment: {{ problems | join('\n') | json }}
    - require_in:
{%-   for part in parts %}
      - sls: corosync.{{ part }}
{%-   endfor %}
{%- endif %}
