"""Samples of corosync.conf: as Proxmox VE writes it, and as people do."""

PVE = b"""\
logging {
  debug: off
  to_syslog: yes
}

nodelist {
  node {
    name: pve1
    nodeid: 1
    quorum_votes: 1
    ring0_addr: 10.66.0.1
  }
  node {
    name: pve2
    nodeid: 2
    quorum_votes: 1
    ring0_addr: 10.66.0.2
  }
}

quorum {
  provider: corosync_votequorum
}

totem {
  cluster_name: prod
  config_version: 5
  interface {
    linknumber: 0
  }
  ip_version: ipv4-6
  link_mode: passive
  secauth: on
  version: 2
}

"""
ODD = b"""\
# config of the year 2019
totem {
\tversion:\t2
\t# the version, raise it
\tconfig_version: 7
\tcluster_name :   prod \t
\tinterface {
\t\tringnumber: 0
\t\tbindnetaddr: 10.66.0.0
\t}
\t# second link
\tinterface {
\t\tlinknumber: 1
\t\tmcastport: 5555
\t}
}

nodelist {
\tnode {
\t\tring0_addr: pve1
\t\tring1_addr: 10.1.0.1
\t\tnodeid: 1
\t}

\tnode {
\t\tname: pve2
\t\tnodeid: 2
\t\tquorum_votes: 3
\t\tring1_addr: 10.1.0.2
\t\tring0_addr: 10.66.0.2
\t}
}
quorum{
\tprovider:corosync_votequorum
}"""
