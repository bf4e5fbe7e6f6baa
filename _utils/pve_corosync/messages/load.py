"""Messages about a network that bulk traffic may fill."""

TEXT = """
cure/ceph | pause Ceph's backfill (`ceph osd set nobackfill`; unset it later)
cure/storages | give backups a `bwlimit`
cure/migration | set `bwlimit` for migration
cure/replication | give each replication job a `rate`
load/cure | To limit the load, {cures:and}.
load/only-link | Load from {users:and} can stall Corosync, whose only link is on {network}.
load/first | rule out load on {network} first: stop large transfers, {cures:and}. Otherwise {remedy}
load/or-repair | reduce the load on {loaded:and}, or repair {networks:and}
load/repair | repair {networks:and}
"""
