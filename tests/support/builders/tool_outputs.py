"""Samples of what Corosync's tools print."""

CMAP = """\
config.reload_in_progress (u8) = 0
config.reload_status (i32) = 1
internal_configuration.service.0.name (str) = corosync_cmap
runtime.votequorum.this_node_id (u32) = 2
nodelist.node.0.name (str) = pve1
nodelist.node.0.nodeid (u32) = 1
nodelist.node.0.ring0_addr (str) = 10.66.0.1
nodelist.node.10.nodeid (u32) = 7
nodelist.node.10.ring0_addr (str) = 10.66.0.7
nodelist.node.1.name (str) = pve2
nodelist.node.1.nodeid (u32) = 2
nodelist.node.1.ring0_addr (str) = 10.66.0.2
nodelist.node.1.ring2_addr (str) = 203.0.113.20
runtime.config.totem.consensus (u32) = 3600
runtime.config.totem.interface.0.knet_ping_interval (u32) = 750
runtime.config.totem.token (u32) = 3000
runtime.members.2.config_version (u64) = 4
runtime.members.2.ip (str) = r(0) ip(10.66.0.2)\x20
runtime.members.2.status (str) = joined
some.binary (bin)
some.double (dbl) = 0.500000
some.empty (str) =\x20
totem.cluster_name (str) = prod
totem.config_version (u64) = 18446744073709551615
totem.interface.0.knet_link_priority (u8) = 10
totem.interface.0.knet_ping_interval (u32) = 600
totem.interface.2.knet_transport (str) = udp
"""
STATS = """\
stats.knet.handle.tx_crypt_packets (u64) = 12
stats.knet.node1.link0.connected (u8) = 1
stats.knet.node1.link0.down_count (u32) = 2
stats.knet.node1.link0.enabled (u8) = 1
stats.knet.node1.link0.latency_ave (u32) = 180
stats.knet.node1.link0.mtu (u32) = 1397
stats.knet.node1.link2.connected (u8) = 0
stats.knet.node1.link2.enabled (u8) = 1
stats.knet.node2.link0.connected (u8) = 1
stats.knet.node9.link0.connected (u8) = 0
stats.srp.time_since_token_last_received (u64) = 3
"""
#: of a daemon in the lab (3.1.9), with a quorum device and what it adds itself.
RUNS = """\
logging.debug (str) = off
logging.logger_subsys.QUORUM.debug (str) = on
nodelist.node.0.name (str) = pve1
nodelist.node.0.nodeid (u32) = 1
nodelist.node.0.quorum_votes (u32) = 2
nodelist.node.0.ring0_addr (str) = 10.66.0.1
nodelist.node.0.ring1_addr (str) = 198.51.101.10
nodelist.node.1.name (str) = pve2
nodelist.node.1.nodeid (u32) = 2
nodelist.node.1.ring0_addr (str) = 10.66.0.2
nodelist.node.1.ring1_addr (str) = 198.51.102.10
quorum.device.model (str) = net
quorum.device.net.host (str) = 192.0.2.7
quorum.device.votes (u32) = 1
quorum.provider (str) = corosync_votequorum
runtime.config.totem.token (u32) = 3650
totem.cluster_name (str) = prod
totem.config_version (u64) = 4
totem.crypto_cipher (str) = aes128
totem.interface.0.bindnetaddr (str) = 10.66.0.1
totem.interface.0.knet_link_priority (u8) = 10
totem.secauth (str) = on
totem.version (u32) = 2
"""
FILE = """\
logging {
  debug: off
}

nodelist {
  node {
    name: pve1
    nodeid: 1
    quorum_votes: 2
    ring0_addr: 10.66.0.1
    ring1_addr: 198.51.101.10
  }
  node {
    name: pve2
    nodeid: 2
    ring0_addr: 10.66.0.2
    ring1_addr: 198.51.102.10
  }
}

quorum {
  device {
    model: net
    net {
      host: 192.0.2.7
    }
    votes: 1
  }
  provider: corosync_votequorum
}

totem {
  cluster_name: prod
  config_version: 4
  crypto_cipher: aes128
  interface {
    knet_link_priority: 10
    linknumber: 0
  }
  interface {
    linknumber: 1
  }
  secauth: on
  version: 2
}

"""
QUORUM = """\
Quorum information
------------------
Date:             Mon Nov 23 09:14:20 2026
Quorum provider:  corosync_votequorum
Nodes:            2
Node ID:          {node}
Ring ID:          a.1e
Quorate:          Yes

Votequorum information
----------------------
Expected votes:   3
Highest expected: 3
Total votes:      3
Quorum:           2 \x20
Flags:            2Node Quorate WaitForAll Qdevice\x20

Membership information
----------------------
{rows}"""
