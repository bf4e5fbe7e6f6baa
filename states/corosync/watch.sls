{#- Run the beacon of the watch if the pillar has `corosync:watch`. `{}` only reports, and `false` removes the beacon.
    A mistyped key or value keeps the beacon, so that the watch reports the error and still fails over. See watch.md.
    The beacon starts at once, and again after a restart of the minion. It is saved in the minion's configuration,
    because a beacon in the pillar needs two refreshes on Salt 3006.
    A timer mails root if the watch stops checking. It stays if the whole pillar is gone, since that may be the fault. -#}
{%- set watch = salt['pillar.get']('corosync:watch', 'missing') %}
{%- if watch == 'missing' %}
{%-   set last = salt['corosync.fleet_facts'](brief=true) if 'corosync.fleet_facts' in salt else {} %}
{%-   set watch = last['pillar'].get('watch') if 'invalid' in last else false %}
{%- endif %}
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
    - onlyif:  # Salt would rewrite beacons.conf even if there is nothing to remove
      - fun: beacons.list
        return_yaml: false
        get_return: corosync
{%- endif %}
{%- if 'corosync.set_watch_timer' in salt and 'corosync' in pillar %}

timer of the watch:
  corosync.watch_timer_managed:
    - enabled: {{ watch is not none and watch is not false and (watch is not mapping or watch.get('mail') is not false) }}
{%- endif %}
