"""Messages about a network that may be congested by bulk traffic, such as backups or replication."""

TEXT = """
cure/ceph | pause Ceph's backfill (`ceph osd set nobackfill`; unset it later)
cure/storages | give backups a `bwlimit`
cure/migration | set a migration `bwlimit`
cure/replication | give replication jobs a `rate`
load/cure | To limit that, {cures:and}.
load/only-link | Load from {users:and} can stall Corosync, whose only link is on {network}.
load/first | rule out load on {network} first: stop large transfers, {cures:and}. Otherwise {remedy}
load/or-repair | reduce the load on {loaded:and}, or repair {networks:and}
load/repair | repair {networks:and}
load/congested | {cluster} has quorum{place}, and writes work, but {cause}. Only single packets are lost, as under load, so no failover is needed.
load/transfers | {cluster} has quorum{place}, and writes work, but {cause} while transfers run. A failover would only move their load to the other network: limit their bandwidth, and check again when they end.
watch-backup-dead/loaded | {cause} while transfers run; writes work, and a failover would only move the load to the other network
    -> {salt-run:corosync.status}
watch-backup-dead/slowed | {cause}; this slows {users:and}, whose load may be the cause
    -> {salt-run:corosync.status}
watch-backup-dead/port | {cause}
    -> {salt-run:corosync.status}
"""  # noqa: E501
