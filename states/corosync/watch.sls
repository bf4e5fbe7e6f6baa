{#- Run the beacon of the watch if the pillar has `corosync:watch`. `{}` only reports, and `false` removes the beacon.
    An invalid value keeps the beacon, so that the master reports the error. See watch.md in the manual.
    The beacon starts at once, and again after a restart of the minion. It is saved in the minion's configuration,
    because a beacon in the pillar needs two refreshes on Salt 3006. -#}
{%- set watch = salt['pillar.get']('corosync:watch', false) %}
watch of corosync:
{%- if watch is not none and watch is not false %}
  beacon.present:
    - name: corosync
    - save: true
    - interval: 1
    - again: 10
    - alive: 60
    - retry:  # a beacon that came with this very highstate is not known to the minion for a moment
        attempts: 12
        interval: 5
{%- else %}
  beacon.absent:
    - name: corosync
    - save: true
{%- endif %}
