"""Network files with bonds, VLANs and Open vSwitch, and edits of them with the addresses that they lose."""

MANAGEMENT, RING, STORAGE = "10.0.10.2", "10.0.20.2", "10.0.30.2"
BOND = """\
auto lo
iface lo inet loopback
auto eno1
iface eno1 inet manual
auto eno2
iface eno2 inet manual
auto bond0
iface bond0 inet manual
"""
LINUX = f"""{BOND}\
 bond-slaves eno1 eno2
 bond-miimon 100
 bond-mode active-backup
auto vmbr0
iface vmbr0 inet manual
 bridge-ports bond0
 bridge-stp off
 bridge-fd 0
 bridge-vlan-aware yes
 bridge-vids 2-100
auto vmbr0.10
iface vmbr0.10 inet static
 address {MANAGEMENT}/24
auto vmbr0.20
iface vmbr0.20 inet static
 address {RING}/24
auto vmbr1
iface vmbr1 inet static
 address {STORAGE}/24
 bridge-ports eno3.30
 bridge-stp off
 bridge-fd 0
"""
OVS = f"""{BOND}\
 ovs_type OVSBond
 ovs_bridge vmbr0
 ovs_bonds eno1 eno2
 ovs_options bond_mode=active-backup
auto mgmt
iface mgmt inet static
 address {MANAGEMENT}/24
 ovs_type OVSIntPort
 ovs_bridge vmbr0
 ovs_options tag=10
auto ring
iface ring inet static
 address {RING}/24
 ovs_type OVSIntPort
 ovs_bridge vmbr0
 ovs_options tag=20
auto vmbr0
iface vmbr0 inet manual
 ovs_type OVSBridge
 ovs_ports bond0 mgmt ring
auto eno3
iface eno3 inet manual
 ovs_type OVSPort
 ovs_bridge vmbr1
auto vmbr1
iface vmbr1 inet static
 address {STORAGE}/24
 ovs_type OVSBridge
 ovs_ports eno3
"""
ON_THE_BOND = (MANAGEMENT, RING)
VIDS = " bridge-vids 2-100\n"


def edit(before, old, new, cause="", lost=()):
    """Return ``(file before, file after, {lost address: cause})``."""
    assert old in before
    return before, before.replace(old, new), dict.fromkeys(lost, cause)


EDITS = {
    "unchanged": edit(LINUX, "", ""),
    "bond without slaves": edit(LINUX, " bond-slaves eno1 eno2\n", "", "no-slave", ON_THE_BOND),
    "first slave is missing": edit(LINUX, "eno1", "eno7", "card", ON_THE_BOND),
    "second slave is missing": edit(LINUX, "eno2", "eno7"),
    "VLAN on a bridge without ports": edit(LINUX, "ports bond0", "ports none", "no-port", ON_THE_BOND),
    "VLAN outside bridge-vids": edit(LINUX, "2-100", "2-15 21", "vids", [RING]),
    "VLAN in a second bridge-vids": edit(LINUX, "2-100", "10\n bridge-vids 20", "vids", [RING]),
    "VLAN outside the port's vids": edit(
        LINUX, " bond-miimon", " bridge-vids 10\n bond-miimon", "vids", [RING]
    ),
    "VLAN added by a command": edit(LINUX, "2-100", "10\n post-up bridge vlan add dev bond0 vid 20"),
    "bridge is not VLAN-aware": edit(LINUX, " bridge-vlan-aware yes\n" + VIDS, ""),
    "another tag": edit(LINUX, "vmbr0.20", "vmbr0.21", "tag", [RING]),
    "another tag below a bridge": edit(LINUX, "eno3.30", "eno3.31", "tag", [STORAGE]),
    "same tag, another name": edit(
        LINUX, "vmbr0.20\niface vmbr0.20 inet static", "ring\niface ring\n vlan-raw-device vmbr0\n vlan-id 20"
    ),
    "OVS, unchanged": edit(OVS, "", ""),
    "OVS, another tag": edit(OVS, "tag=20", "tag=21", "tag", [RING]),
}
