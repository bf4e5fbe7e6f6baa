# promtool test rules tests/contract/alerts_test.yml
rule_files: [../../docs/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'pve_corosync_running{instance="pve1"}', values: '1x30'}
      - {series: 'pve_corosync_quorate{instance="pve1"}', values: '1x10 0x20'}
      - {series: 'pve_corosync_links_dead{instance="pve1"}', values: '0x10 1x20'}
      - {series: 'pve_corosync_network_up{instance="pve1",network="bulk",peer="pve2"}', values: '1x30'}
      - {series: 'pve_corosync_network_up{instance="pve1",network="bulk",peer="pve3"}', values: '1x10 0x20'}
      - {series: 'pve_corosync_link_latency_seconds{instance="pve1",peer="pve2",link="0"}', values: '0.0002x10 0.009x20'}
      - {series: 'pve_corosync_link_downs{instance="pve1",peer="pve2",link="1"}', values: '0x10 1x20'}  # a reboot
      - {series: 'pve_corosync_link_downs{instance="pve3",peer="pve2",link="0"}', values: '0x5 2x2 4x22'}
      - {series: 'pve_corosync_failures_borne{instance="pve1"}', values: '0x30'}
      - {series: 'pve_corosync_quorate{instance="pve3"}', values: '1x30'}
      - {series: 'pve_corosync_failures_borne{instance="pve3"}', values: '1x5 0x25'}
      - {series: 'pve_corosync_votes_missing{instance="pve1"}', values: '0x10 1x20'}
      - {series: 'pve_corosync_votes_missing{instance="pve3"}', values: '0x5 1x25'}
      - {series: 'pve_corosync_device_votes{instance="pve1"}', values: '1x10 0x20'}  # cut off then
      - {series: 'pve_corosync_device_votes{instance="pve3"}', values: '1x12 0x18'}
      - {series: 'pve_corosync_layout_wanted{instance="pve1",layout="nominal"}', values: '1x30'}
      - {series: 'pve_corosync_layout_in_force{instance="pve1",layout="nominal"}', values: '1x12 0x20'}
      - {series: 'pve_corosync_layout_wanted{instance="pve4",layout="nominal"}', values: '1x30'}
      - {series: 'pve_corosync_layout_in_force{instance="pve4",layout="nominal"}', values: '0x30'}
      - {series: 'pve_corosync_planned_until_time_seconds{instance="pve4",layout="degraded",why="ticket"}', values: '2400x30'}
      - {series: 'pve_corosync_failover_works{instance="pve1",layout="degraded"}', values: '1x10 0x20'}
      - {series: 'pve_corosync_failover_rehearsed_time_seconds{instance="pve1",layout="degraded"}', values: '0x4400'}
      - {series: 'pve_corosync_drift{instance="pve1"}', values: '0x30'}
      - {series: 'pve_corosync_last_run_ok{instance="pve1"}', values: '0x1500'}
      - {series: 'pve_corosync_last_run_time_seconds{instance="pve1"}', values: '0x1500'}
      - {series: 'pve_corosync_written_time_seconds{instance="pve1"}', values: '0+60x10 600x20'}
      - {series: 'pve_corosync_watch_armed{instance="pve1"}', values: '0x1600'}  # never looked at
      - {series: 'pve_corosync_watch_armed{instance="pve2"}', values: '1x1600'}
      - {series: 'pve_corosync_watch_looked_time_seconds{instance="pve2"}', values: '60x1600'}
      - {series: 'pve_corosync_watch_armed{instance="pve3"}', values: '1x1600'}
      - {series: 'pve_corosync_watch_looked_time_seconds{instance="pve3"}', values: '60x1440 86460x160'}
      - {series: 'pve_corosync_watch_blocked{instance="pve2"}', values: '0x5 1x25'}
    alert_rule_test:
      - {eval_time: 15m, alertname: CorosyncWatchBlocked, exp_alerts: []}
      - eval_time: 25m
        alertname: CorosyncWatchBlocked
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve2}
            exp_annotations:
              summary: 'the watch of pve2 cannot end an outage'
              action: 'salt-run corosync.watch'
      - {eval_time: 30m, alertname: CorosyncNotRunning, exp_alerts: []}
      - {eval_time: 30m, alertname: CorosyncDrift, exp_alerts: []}
      - {eval_time: 10m, alertname: CorosyncNoQuorum, exp_alerts: []}
      - eval_time: 13m
        alertname: CorosyncNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, instance: pve1}
            exp_annotations: {summary: 'pve1 has no quorum', action: 'salt-run corosync.status'}
      - {eval_time: 12m, alertname: CorosyncNetworkDown, exp_alerts: []}
      - eval_time: 14m
        alertname: CorosyncNetworkDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1, network: bulk}
            exp_annotations:
              summary: 'network bulk is in use, and down between pve1 and other nodes'
              action: 'salt-run corosync.status'
      - {eval_time: 13m, alertname: CorosyncLinksDead, exp_alerts: []}
      - eval_time: 17m
        alertname: CorosyncLinksDead
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1}
            exp_annotations: {summary: '1 links of pve1 are down', action: 'salt-run corosync.status'}
      - {eval_time: 15m, alertname: CorosyncLinkBad, exp_alerts: []}
      - eval_time: 22m
        alertname: CorosyncLinkBad
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1, peer: pve2, link: 0}
            exp_annotations:
              summary: 'link 0 from pve1 to pve2 is up, and slow or unstable'
              action: 'salt-run corosync.status, then look at the network'
          - exp_labels: {severity: warning, instance: pve3, peer: pve2, link: 0}
            exp_annotations:
              summary: 'link 0 from pve3 to pve2 is up, and slow or unstable'
              action: 'salt-run corosync.status, then look at the network'
      - {eval_time: 10m, alertname: CorosyncNoRedundancy, exp_alerts: []}  # two healthy nodes survive none
      - eval_time: 20m
        alertname: CorosyncNoRedundancy
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve3}
            exp_annotations:
              summary: 'the next node that fails takes the quorum of pve3'
              action: 'bring back what is missing: a node, or the quorum device'
      - {eval_time: 17m, alertname: CorosyncQDeviceNoVote, exp_alerts: []}
      - eval_time: 20m
        alertname: CorosyncQDeviceNoVote
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve3}
            exp_annotations:
              summary: 'the quorum device gives pve3 no vote'
              action: 'look at the arbiter: systemctl status corosync-qnetd'
      - {eval_time: 20m, alertname: CorosyncLayoutNotInForce, exp_alerts: []}
      - eval_time: 30m
        alertname: CorosyncLayoutNotInForce
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1, layout: nominal}
            exp_annotations:
              summary: 'layout nominal is wanted, but not active on pve1'
              action: 'salt-run corosync.plan'
      - {eval_time: 12m, alertname: CorosyncFailoverFails, exp_alerts: []}
      - eval_time: 17m
        alertname: CorosyncFailoverFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1, layout: degraded}
            exp_annotations:
              summary: 'a failover of pve1 to layout degraded would not work'
              action: 'salt-run corosync.probe degraded'
      - {eval_time: 71h, alertname: CorosyncFailoverNotRehearsed, exp_alerts: []}
      - eval_time: 73h
        alertname: CorosyncFailoverNotRehearsed
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1, layout: degraded}
            exp_annotations:
              summary: 'the failover to layout degraded was not rehearsed for 3d 1h 0m 0s'
              action: 'salt-run corosync.probe'
      - eval_time: 6m
        alertname: CorosyncRunFailed
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1}
            exp_annotations:
              summary: 'the last step on pve1 did not reach what it wanted'
              action: 'salt-run corosync.journal'
      - {eval_time: 25h, alertname: CorosyncRunFailed, exp_alerts: []}  # mended by hand: no run takes it back
      - {eval_time: 25h, alertname: CorosyncWatchSilent, exp_alerts: []}
      - eval_time: 26h
        alertname: CorosyncWatchSilent
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1}
            exp_annotations:
              summary: 'the watch has not checked pve1 for a day: it would do nothing in an outage'
              action: 'salt-run corosync.watch'
          - exp_labels: {severity: warning, instance: pve2}
            exp_annotations:
              summary: 'the watch has not checked pve2 for a day: it would do nothing in an outage'
              action: 'salt-run corosync.watch'
      - {eval_time: 15m, alertname: CorosyncMetricsOld, exp_alerts: []}
      - eval_time: 16m
        alertname: CorosyncMetricsOld
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1}
            exp_annotations:
              summary: 'the metrics of pve1 are 6m 0s old'
              action: 'salt NODE schedule.list, then check its minion'
  - interval: 1m
    input_series:
      # link 0 loses a fifth from minute 10 on, link 1 is down, and link 2 loses one ping in 80
      - {series: 'pve_corosync_link_pings{instance="pve1",peer="pve2",link="0"}', values: '0+80x40'}
      - {series: 'pve_corosync_link_pings_lost{instance="pve1",peer="pve2",link="0"}', values: '0x10 16+16x19 320x9'}
      - {series: 'pve_corosync_link_pings{instance="pve1",peer="pve2",link="1"}', values: '0+80x40'}
      - {series: 'pve_corosync_link_pings_lost{instance="pve1",peer="pve2",link="1"}', values: '0x5 80+80x34'}
      - {series: 'pve_corosync_link_pings{instance="pve1",peer="pve2",link="2"}', values: '0+80x40'}
      - {series: 'pve_corosync_link_pings_lost{instance="pve1",peer="pve2",link="2"}', values: '0+1x40'}
      - {series: 'pve_corosync_retransmits{instance="pve1"}', values: '0x10 60+60x19 1200x9'}
      # pve3 reboots for four minutes, and its counts start again
      - {series: 'pve_corosync_link_pings{instance="pve1",peer="pve3",link="0"}', values: '0+80x40'}
      - {series: 'pve_corosync_link_pings_lost{instance="pve1",peer="pve3",link="0"}', values: '0x10 40+80x3 320x25'}
      - {series: 'pve_corosync_link_pings{instance="pve3",peer="pve1",link="0"}', values: '9000+80x10 _x4 40+80x25'}
      - {series: 'pve_corosync_link_pings_lost{instance="pve3",peer="pve1",link="0"}', values: '900x10 _x4 2x25'}
      # only large packets are dropped
      - {series: 'pve_corosync_retransmits{instance="pve2"}', values: '0x10 900+900x19 18000x9'}
    alert_rule_test:
      - {eval_time: 19m, alertname: CorosyncLinkUnstable, exp_alerts: []}
      - eval_time: 22m
        alertname: CorosyncLinkUnstable
        exp_alerts:
          - exp_labels: {severity: warning, instance: pve1, peer: pve2, link: '0'}
            exp_annotations:
              summary: 'link 0 from pve1 to pve2 loses 20% of its pings'
              action: 'salt-run corosync.status'
          - exp_labels: {severity: warning, instance: pve2}
            exp_annotations:
              summary: 'pve2 has to send its messages again and again'
              action: 'salt-run corosync.status'
      - {eval_time: 35m, alertname: CorosyncLinkUnstable, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'pve_corosync_quorate{instance="pve1"}', values: '1x30'}
      # a restart of pve-cluster, and later a full disk
      - {series: 'pve_corosync_writable{instance="pve1"}', values: '1x4 0 1x9 0x14'}
      - {series: 'pve_corosync_quorate{instance="pve2"}', values: '0x30'}
      - {series: 'pve_corosync_writable{instance="pve2"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: CorosyncNotWritable, exp_alerts: []}
      - eval_time: 20m
        alertname: CorosyncNotWritable
        exp_alerts:
          - exp_labels: {severity: critical, instance: pve1}
            exp_annotations: {summary: 'pve1 has quorum, but cannot write to /etc/pve', action: 'salt-run corosync.status'}
  - interval: 1m
    input_series:
      # the watch ends the first one, and nobody the second
      - {series: 'pve_corosync_orphaned_imports{instance="pve2"}', values: '0 1 1 0x7 1x10'}
    alert_rule_test:
      - {eval_time: 2m, alertname: CorosyncOrphanedImport, exp_alerts: []}
      - eval_time: 16m
        alertname: CorosyncOrphanedImport
        exp_alerts:
          - exp_labels: {severity: critical, instance: pve2}
            exp_annotations:
              summary: "a transfer that was cut off can roll back or destroy a guest's disk on pve2"
              action: 'salt-run corosync.status'
