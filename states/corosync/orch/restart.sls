{#- Restart Corosync on all nodes, by default with the active layout:  salt-run state.orchestrate orch.restart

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
