"""Messages about the services that use a network, such as migration, Ceph and storages."""

TEXT = """
user/names | the node names
user/web | the web interface
user/ssh | SSH between nodes
user/migration | migration
user/replication | replication
user/ceph | Ceph
user/ceph-storages | Ceph ({storages:storage|storages} {storages})
user/storage | the storage {storage}
user/storages | the {storages:storage|storages} {storages}
user/iscsi-storage | the storage {storage} (unless it has a second path)
user/arbiter | the arbiter
users-down | WARNING: {users:and} {users:uses|use} {network}, which is down. No failover can move {users:it|them}: repair {network}.
users-down/unstable | WARNING: {users:and} {users:uses|use} {network}, which is unstable. No failover can move {users:it|them}.
users-stay | WARNING: {users:and} {users:stays|stay} on {network}, and will be unreachable while it is down.
users-share | WARNING: {users:and} {users:shares|share} {network} with Corosync's last link.
users-unknown | The network of the shared {storages:storage|storages} {storages:and} is not known. `pvesm status` on a node shows whether {storages:it works|they work}.
users-doubt | The nodes do not reach each other on {network}, so the {storages:storage|storages} {storages:and} may be down. `pvesm status` on a node shows it.
users-risk | If {network} fails, {users:and} {users:stops|stop}.
users-risk/fixed | If {network} fails, {users:and} {users:stops|stop}. No failover can move {users:it|them}.
users-risk/both | If {network} fails, {users:and} {users:stops|stop}. No failover can move {fixed:and}.
service-stopped | {service} is not running on {nodes:and}
ha-service-failed | the HA service {service} is in the state error, so HA neither starts nor moves it
    -> fix the cause (see the guest's task log), then: ha-manager set {service} --state disabled, and later --state started
storage-inactive | the storage {storage} is not active on {nodes:and}
    -> on {nodes[0]}: pvesm status --storage {storage}
storage-unknown | not known whether the storages of {nodes:and} are active: {why}
    -> on {nodes[0]}: pvesm status; a mount that hangs blocks it
unreachable-network | {cluster} has quorum{place}, but {cause}. {repair}.
unreachable-network/cause | {down}, which stops {users:and}
"""  # noqa: E501
