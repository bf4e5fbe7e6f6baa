# Let the minion resend its results while the master is unreachable, and reconnect in 3 s instead of 20 s.
# A master of Salt 3008 drops a minion after 40 s of silence, and only a TCP keepalive tells the minion so: by default
# after 300 s. The count is Linux's highest, because a new connection is tried at ever longer intervals.
/etc/salt/minion.d/reconnect.conf:
  file.managed:
    - makedirs: true
    - contents: |
        return_retry_tries: 30
        recon_default: 500
        recon_max: 1000
        tcp_keepalive_idle: 15
        tcp_keepalive_intvl: 5
        tcp_keepalive_cnt: 127
{#- Only the connection to the first master runs the beacons, and otherwise only once that master has answered. #}
{%- if opts is defined and 'corosync.count_masters' in salt and salt['corosync.count_masters']() > 1 %}
        beacons_before_connect: true
{%- endif %}

# The restart would kill this job, so a unit of its own waits for the end of the job's process, the shell's parent.
# It also waits, for up to ten minutes, while the master is still rebuilding this node.
restart the minion after this job:
  cmd.run:
    - name: >-
        touch /run/pve-corosync-restart &&
        systemd-run --quiet --collect sh -c "tail --pid=$PPID -f /dev/null;
        timeout 600 sh -c 'while grep -qs result.:..begun /run/pve-corosync/rebuild.json; do sleep 2; done';
        systemctl try-restart salt-minion; rm /run/pve-corosync-restart"
    - onchanges:
      - file: /etc/salt/minion.d/reconnect.conf

{#- The master's next command then waits until a minion answers without that file (adapters/minion_restart.py).
    Only a running minion can send this. #}
{%- if opts is defined and opts.get('__cli') == 'salt-minion' %}

announce the restart to the master:
  module.run:
    - mine.send:
      - name: pve_corosync_restart
      - mine_function: status.time
      - format: '%s'
    - order: last
    - onchanges:
      - cmd: restart the minion after this job
{%- endif %}
