{#- Restart Corosync on all nodes, by default with the active layout:  salt-run state.orchestrate orch.restart

    It disarms HA if necessary, gives every node the same corosync.conf, restarts Corosync, and arms HA again. The
    nodes restart one at a time if a working link stays unchanged, otherwise all at once.

    Optional in the pillar: layout, skip, force, cluster. test=True shows what would be done, and changes nothing. #}
{%- set given = {} %}
{%- for key in ('layout', 'skip', 'force', 'cluster') %}
{%-   set value = salt['pillar.get'](key, none) %}
{%-   if value %}{% do given.update({key: value}) %}{% endif %}
{%- endfor %}
restart corosync:
  corosync_run.phase:
    - function: restart
    - orchestration: restart
    - arguments: {{ given | json }}
