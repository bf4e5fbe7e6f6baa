# Alert rules on the metrics of corosync.metrics (monitoring.md). Check them with: promtool check rules alerts.yml
groups:
  - name: pve-corosync
    rules:
      - alert: CorosyncNotRunning
        expr: pve_corosync_running == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'corosync does not answer on {{ $labels.instance }}'
          action: 'salt-run corosync.status'
      - alert: CorosyncNoQuorum
        expr: pve_corosync_quorate == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has no quorum'
          action: 'salt-run corosync.status'
      - alert: CorosyncNotWritable
        # the node still votes, but its pmxcfs is stopped, hangs, or refuses writes as after a full disk
        expr: pve_corosync_writable == 0 and on (instance) pve_corosync_quorate == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has quorum, but cannot write to /etc/pve'
          action: 'salt-run corosync.status'
      - alert: CorosyncLinksDead
        expr: pve_corosync_links_dead > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} links of {{ $labels.instance }} are down'
          action: 'salt-run corosync.status'
      - alert: CorosyncNetworkDown
        # the network of the node names, migration, replication or a storage, if it has no link
        expr: min by (instance, network) (pve_corosync_network_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'network {{ $labels.network }} is in use, and down between {{ $labels.instance }} and other nodes'
          action: 'salt-run corosync.status'
      - alert: CorosyncLinkBad
        # Proxmox asks for less than 5 ms; each reboot of the peer takes its links down once
        expr: >-
          pve_corosync_link_latency_seconds > 0.005
          or increase(pve_corosync_link_downs[1h]) > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} is up, and slow or unstable'
          action: 'salt-run corosync.status, then look at the network'
      - alert: CorosyncLinkUnstable
        # A link that loses every ping is down, and a reboot of the peer is over before this fires.
        # Pings are small: where only large packets are dropped, the retransmits show it.
        expr: >-
          (0.05 < delta(pve_corosync_link_pings_lost[3m]) / (delta(pve_corosync_link_pings[3m]) > 0) < 0.95)
          or on (instance) delta(pve_corosync_retransmits[3m]) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if $labels.peer }}link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} loses
            {{ $value | humanizePercentage }} of its pings{{ else }}{{ $labels.instance }} has to send its
            messages again and again{{ end }}
          action: 'salt-run corosync.status'
      - alert: CorosyncNoRedundancy
        # two nodes without a quorum device never survive a failure: that is no alarm, a vote that is missing is one
        expr: >-
          pve_corosync_failures_borne == 0
          and on (instance) pve_corosync_quorate == 1
          and on (instance) pve_corosync_votes_missing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'the next node that fails takes the quorum of {{ $labels.instance }}'
          action: 'bring back what is missing: a node, or the quorum device'
      - alert: CorosyncQDeviceNoVote
        # the half of a cluster that is cut off has no quorum, and is without the device's vote by design
        expr: pve_corosync_device_votes == 0 and on (instance) pve_corosync_quorate == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the quorum device gives {{ $labels.instance }} no vote'
          action: 'look at the arbiter: systemctl status corosync-qnetd'
      - alert: CorosyncLayoutNotInForce
        # a failover with until= is no alarm before its time is over
        expr: >-
          pve_corosync_layout_wanted == 1 unless on (instance, layout) (pve_corosync_layout_in_force == 1)
          unless on (instance) pve_corosync_planned_until_time_seconds
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'layout {{ $labels.layout }} is wanted, but not active on {{ $labels.instance }}'
          action: 'salt-run corosync.plan'
      - alert: CorosyncFailoverFails
        expr: pve_corosync_failover_works == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'a failover of {{ $labels.instance }} to layout {{ $labels.layout }} would not work'
          action: 'salt-run corosync.probe {{ $labels.layout }}'
      - alert: CorosyncFailoverNotRehearsed
        # absent where nobody rehearses
        expr: time() - pve_corosync_failover_rehearsed_time_seconds > 3 * 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'the failover to layout {{ $labels.layout }} was not rehearsed for {{ $value | humanizeDuration }}'
          action: 'salt-run corosync.probe'
      - alert: CorosyncDrift
        expr: pve_corosync_drift == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the copies of corosync.conf differ on {{ $labels.instance }}'
          action: 'salt-run corosync.status'
      - alert: CorosyncOrphanedImport
        # an armed watch ends it within two minutes
        expr: pve_corosync_orphaned_imports > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: 'a transfer that was cut off can destroy a guest''s disk, or keep a VM from starting, on {{ $labels.instance }}'
          action: 'salt-run corosync.status'
      - alert: CorosyncRunFailed
        # for a day: a cluster that was mended by hand has no further run that could succeed
        expr: >-
          pve_corosync_last_run_ok == 0
          and on (instance) time() - pve_corosync_last_run_time_seconds < 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the last step on {{ $labels.instance }} did not reach what it wanted'
          action: 'salt-run corosync.journal'
      - alert: CorosyncWatchSilent
        # the second part is a watch that has never looked
        expr: >-
          time() - pve_corosync_watch_looked_time_seconds > 90000
          or (pve_corosync_watch_armed and on (instance) pve_corosync_watch_armed offset 25h)
          unless on (instance) pve_corosync_watch_looked_time_seconds
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'the watch has not checked {{ $labels.instance }} for a day: it would do nothing in an outage'
          action: 'salt-run corosync.watch'
      - alert: CorosyncWatchBlocked
        expr: pve_corosync_watch_blocked == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'the watch of {{ $labels.instance }} cannot end an outage'
          action: 'salt-run corosync.watch'
      - alert: CorosyncMetricsOld
        expr: time() - pve_corosync_written_time_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: 'the metrics of {{ $labels.instance }} are {{ $value | humanizeDuration }} old'
          action: 'salt NODE schedule.list, then check its minion'
