"""Messages about the users of a network."""

TEXT = """
user/names | the node names
user/migration | migration
user/replication | replication
user/ceph | Ceph
user/ceph-storages | Ceph ({storages:storage|storages} {storages})
user/storage | the storage {storage}
user/arbiter | the arbiter
users-down | WARNING: {users:and} {users:uses|use} {network}, which is down. No failover can move {users:it|them}: repair {network}.
users-stay | WARNING: {users:and} {users:stays|stay} on {network}, and will be unreachable while it is down.
users-unknown | The network of the {storages:storage|storages} {storages:and} is not known, because /etc/hosts has no address for the server.
users-risk | A failure of {network} would stop {users:and}.
users-risk/fixed | A failure of {network} would stop {users:and}, which no failover can move.
users-risk/both | A failure of {network} would stop {users:and}. No failover can move {fixed:and}.
unreachable-network | {cluster} has quorum{place}, but {causes:;}. Repair {networks:and}.
unreachable-network/cause | {down}; it is used by {users:and}
"""  # noqa: E501
