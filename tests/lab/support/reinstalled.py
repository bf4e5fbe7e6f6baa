"""A node as a new installation leaves it, and what the checklist says of its cluster."""

import json

from lab import seed
from lab.network import PUBLIC, address

REINSTALL = """
systemctl stop pve-ha-lrm pve-ha-crm pvestatd pvedaemon pveproxy pve-firewall corosync pve-cluster
rm -rf /etc/corosync/corosync.conf /etc/corosync/authkey /var/lib/pve-cluster/* /root/.ssh
rm -rf /var/lib/pve-corosync /var/lib/lab-volumes/* /var/lib/pve-manager/*
rm -rf /run/pve-corosync /etc/ssh/ssh_host_*
ssh-keygen -q -t rsa -b 2048 -N '' -f /etc/ssh/ssh_host_rsa_key
ssh-keygen -A
sed -i '/ pve[0-9]/d' /etc/hosts
echo "$1 $2.lab $2" >>/etc/hosts
systemctl restart ssh
systemctl start pve-cluster pvestatd pvedaemon pveproxy pve-ha-lrm pve-ha-crm pve-firewall
"""
DISK = f"{seed.VOLUMES}/vm-200-disk-0"
DATA = "the orders of the shop\n"
GUESTS = ["sh", "-c", "sha256sum /etc/pve/nodes/*/qemu-server/*.conf"]


def add_replicated_guest(lab, node, target):
    """Give a node the guest 200, with DATA on its disk and a replica on another node."""
    lab.write(node, f"/etc/pve/nodes/{node}/qemu-server/200.conf", "scsi0: local-zfs:vm-200-disk-0,size=1M\n")
    lab.write(node, DISK, DATA)
    lab.exec(node, ["pvesr", "create-local-job", "200-0", target], check=True)
    lab.exec(node, ["pvesr", "run", "--id", "200-0"], check=True)


def reinstall(lab, node):
    """Leave what a new installation has: the node's name on its public address, new keys, empty disks."""
    lab.exec(node, ["sh", "-s", address(node, PUBLIC), node], stdin=REINSTALL, check=True)


def unlike(lab, *known):
    """Return the items of the exit checklist that are not true, but for those that are known."""
    report = json.loads(lab.salt_run("--out=json", "corosync.verify").stdout)
    return {
        item["item"]: item["seen"]
        for item in report["checklist"]
        if not item["ok"] and item["item"] not in known
    }
