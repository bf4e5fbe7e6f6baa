{#- Write this node's metrics every minute, for the textfile collector of prometheus-node-exporter.
    Optional in the pillar: `corosync_metrics` is the path of the file, or `false` to remove the file and its schedule.
    monitoring.md in the manual lists the metrics. -#}
{%- set path = salt['pillar.get']('corosync_metrics', '/var/lib/prometheus/node-exporter/corosync.prom') %}
{%- set job = salt['schedule.list'](return_yaml=false).get('pve-corosync-metrics', {}) %}
{%- if path %}
{{ salt['file.dirname'](path) | json }}:
  file.directory:
    - makedirs: true

metrics of corosync:
  schedule.present:
    - name: pve-corosync-metrics
    - function: corosync.metrics
    - job_args: [{{ path | json }}]
    - seconds: 60
    - return_job: false
    - maxrunning: 1
    - persist: true
{%- else %}
metrics of corosync:
  schedule.absent:
    - name: pve-corosync-metrics
    - persist: true
{%- endif %}
{#- The exporter would keep serving a file that nobody writes. The job may name a folder, or another program's file. #}
{%- for old in job.get('args', []) if old != path and not (path and old == salt['file.dirname'](path)) %}

{{ old | json }}:
  file.absent:
    - onlyif:
      - fun: file.file_exists
        path: {{ old | json }}
      - fun: file.search
        path: {{ old | json }}
        pattern: '^# TYPE pve_corosync_'
    - require:
      - schedule: metrics of corosync
{%- endfor %}
