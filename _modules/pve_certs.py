"""
The certificate and the SSH host keys by which the nodes of a cluster know this node.

Everything is read from the files themselves: ``pvecm updatecerts`` prints nothing reliable, and without
``--force`` it leaves a certificate as it is, also when the node's address changed.

:depends: pmxcfs, pvecm, cryptography (part of Salt)

.. versionadded:: 0.1.0
"""

import contextlib
import datetime
import logging
import time
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

import salt.utils.path
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Data, Flag, Line
from pve_corosync.api.public_function import internal
from salt.exceptions import CommandExecutionError, SaltInvocationError

try:
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes
    from pve_corosync.node import certificate_backups

    HAS_CRYPTOGRAPHY = True
except ImportError:
    HAS_CRYPTOGRAPHY = False

from pve_corosync import addresses
from pve_corosync.cluster import certificates
from pve_corosync.node import certificate as node_certificate
from pve_corosync.node import cluster_file, etc_pve_client, pveproxy
from pve_corosync.node import files as node_files
from pve_corosync.node import services as node_services
from pve_corosync.tools import hosts, ssh

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __pillar__, __salt__

log = logging.getLogger(__name__)

__virtualname__ = "pve_certs"

HOST_KEY = "/etc/ssh/ssh_host_rsa_key.pub"
AUTHORITY = "pve-root-ca.pem"
PEM_BEGIN = "-----BEGIN CERTIFICATE-----"
#: seconds without the cluster's lock after which no other node is taken to be on its way to a renewal.
PEERS_IDLE_S = 5.0
#: the longest wait for other nodes, in seconds.
PEERS_TIMEOUT_S = 45.0


def __virtual__() -> str | tuple[bool, str]:
    if not salt.utils.path.which("pmxcfs"):
        return (False, "pmxcfs is not installed: this is not a Proxmox VE node (package pve-cluster)")
    if not HAS_CRYPTOGRAPHY:
        return (False, "the Python library cryptography is not there; Salt's own packages bring it")
    return __virtualname__


@public
def facts(address: Line | None = None) -> dict:
    """
    Return this node's certificate and the cluster's host keys, and any problems with them.

    address
        The address that the certificate must cover. Default: the node's address in ``/etc/pve/.members``.

    Returns ``{"node", "address", "certificate": {"subject", "sans": [text], "not_after":
    "2027-11-18T10:00:00Z", "days_left": int, "fingerprint": "AA:BB:…", "covers_name": bool,
    "covers_address": bool} | None, "damaged": text, "foreign": bool, "kept": {"reason", "faults",
    "is_expired"} | None, "host_key": {"type", "fingerprint"} | None, "known_hosts": {node: {"present", "ok",
    "fingerprints", "why"}}, "faults": [text], "to_update": [text], "problems": [text], "host_key_problems":
    [text], "served": {"fingerprint", "file", "expected"} | None, "not_served": text, "restorable": [address],
    "put_aside": [address]}``.

    ``damaged`` is the reason why the file is not a certificate. ``faults`` lists the problems of the
    certificate, ``host_key_problems`` the others, ``problems`` all of them, and ``to_update`` those that
    ``pve_certs.update`` can repair. A certificate is ``foreign`` if the cluster's CA did not issue it. It
    is never replaced by default, so its faults are listed under ``kept``. The fingerprint is the SHA-256
    one that Proxmox VE shows. ``served`` compares port 8006 with the file that it should serve, and
    ``not_served`` is set if they differ. ``restorable`` has the addresses that a saved certificate covers.
    ``put_aside`` has those that were lost when the present certificate replaced an older one.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' pve_certs.facts
    """
    members = __salt__["pmxcfs.members"]()
    node = members["nodename"]
    nodes = members["nodelist"]
    address = address or nodes.get(node, {}).get("ip")
    address = addresses.canonical(address) if address else None
    names = {peer: f"nodes/{peer}/ssh_known_hosts" for peer in sorted({*nodes, node})}
    pem = f"nodes/{node}/pve-ssl.pem"
    files = __salt__["pmxcfs.files"](pem, AUTHORITY, *names.values())
    own = ssh.public_key(node_files.read_text(node_files.path(HOST_KEY)))
    certificate, damaged, faults = _certificate(f"/etc/pve/{pem}", files[pem], node, address)
    known = {
        peer: ssh.check_host_keys(peer, files[name], own if peer == node else None)
        for peer, name in names.items()
    }
    wrong = {peer: entry["why"] for peer, entry in known.items() if not entry["ok"]}
    problems = [f"certificate: {text}" for text in faults]
    to_update = list(problems)
    if node in wrong:  # another node's file is that node's part
        to_update.append(wrong[node])
    host_key_problems = list(wrong.values())
    if own is None:
        host_key_problems.insert(0, f"host key: {HOST_KEY} does not exist or is no key")
    served = pveproxy.read_served()
    restorable, put_aside = certificate_backups.list_addresses(files[pem]) if certificate else ([], [])
    answer = {
        "node": node,
        "address": address,
        "certificate": certificate,
        "damaged": damaged,
        "foreign": bool(certificate) and _is_foreign(files[pem], files[AUTHORITY]),
        "kept": None,
        "host_key": own,
        "known_hosts": known,
        "faults": faults,
        "to_update": to_update,
        "problems": problems + host_key_problems,
        "host_key_problems": host_key_problems,
        "served": served,
        "not_served": pveproxy.describe_mismatch(served),
        "restorable": restorable,
        "put_aside": put_aside,
    }
    return certificates.accept_kept(answer, keep=False)


@internal
@public
def try_web_port(primary: Data) -> dict:
    """Try a TLS handshake with port 8006 of some nodes, and return ``{node: error or ""}``.

    :param primary: ``{node name: IP address}``, which may include this node.

    The result is empty if pveproxy does not run on this node.
    """
    if not all(isinstance(address, str) and addresses.parse(address) for address in primary.values()):
        raise SaltInvocationError(f"primary must be {{node name: IP address}}, not {primary!r}")
    return pveproxy.try_handshakes(primary)


@public
def update(force: Flag | None = None, reload: Flag = True) -> dict:
    """
    Update this node's host key file, renew its certificate if necessary, and verify both.

    The nodes take turns. The old certificate is backed up, and restored if the renewal fails. pveproxy is
    reloaded unless it already serves its file. API clients that pin a new certificate need its fingerprint.
    If only the address is missing, an earlier certificate that covers it is put back instead, provided that
    it is valid and fits the key.
    Without quorum the call is refused at once, because ``pvecm updatecerts`` would block for 80 s.

    force
        True always replaces the certificate, and False never replaces it. By default, it is renewed if it
        is damaged or expired. With ``certificates: renew`` in the pillar, it is also renewed if it lacks
        the node's name or its address in ``/etc/pve/.members``. The default keeps a certificate that the
        cluster's CA did not issue.

    reload
        False leaves the reload of pveproxy to ``corosync.reload_services`` or the state ``pve_node.trusted``.

    Returns ``{"changed", "forced", "before": fingerprint|None, "after": fingerprint, "backup": path|None,
    "restored": bool, "facts": …}``. Raises CommandExecutionError if there is still a problem afterwards.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' pve_certs.update
    """
    keep = not force and certificates.is_kept_by_pillar(__pillar__.get("corosync"))
    before = facts()
    certificate = before["certificate"]
    if force is None:  # a certificate that does not exist is made anyway
        exists = bool(certificate or before["damaged"])
        force = exists and certificates.needs_renewal(before, before["address"], keep)
    if why := __salt__["pmxcfs.why_not"]():
        raise CommandExecutionError(f"{why}; pvecm updatecerts would wait for it for 80 s")
    backup = replaced = _restore_earlier(before) if force else None
    if not replaced:
        backup = node_certificate.update(force)["backup"]
    elif certificates.needs_host_key(before, before["node"]):
        node_certificate.update(force=False)
    if reload:
        pveproxy.load_certificate()
    after = certificates.accept_kept(facts(), keep)
    if after["to_update"]:
        raise CommandExecutionError("after pvecm updatecerts: " + "; ".join(after["to_update"]))
    old = certificate["fingerprint"] if certificate else None
    new = after["certificate"]["fingerprint"]
    if old != new and not reload:
        node_services.mark_due()
    log.info("updatecerts done%s: certificate %s", " with --force" if force else "", new)
    return {
        "changed": old != new,
        "forced": force,
        "before": old,
        "after": new,
        "backup": backup,
        "restored": bool(replaced),
        "facts": after,
    }


@internal
@public
def wait_for_peers() -> list[str]:
    """Wait while other nodes are about to renew their certificates, and return those that have not.

    pveproxy pins a peer's fingerprint, and does not read it again within a minute of its own reload
    (PVE/CertCache.pm). So all renewals must come before the reloads. Without a master nobody orders them:
    a node shows that it is at work by the cluster's lock, under which it moves its name and renews.
    """
    start = busy = time.monotonic()
    while True:
        holder = etc_pve_client.read_holder(cluster_file.READ_TIMEOUT)
        outdated = _list_outdated_peers()
        now = time.monotonic()
        if holder:
            busy = now
        if not outdated or now - busy >= PEERS_IDLE_S or now - start >= PEERS_TIMEOUT_S:
            return outdated
        time.sleep(0.5)


def _list_outdated_peers() -> list[str]:
    """Return the live peers whose certificate lacks the address that their name has in ``/etc/hosts``."""
    members = __salt__["pmxcfs.members"]()
    peers = [
        name for name, row in members["nodelist"].items() if row["online"] and name != members["nodename"]
    ]
    named = hosts.names(node_files.read_text(node_files.path("/etc/hosts")), peers)
    paths = {peer: f"nodes/{peer}/pve-ssl.pem" for peer in peers if named[peer]}
    files = __salt__["pmxcfs.files"](AUTHORITY, *paths.values())
    outdated = []
    for peer, path in paths.items():
        address = named[peer][0]
        certificate = _certificate(path, files[path], peer, address)[0]
        is_foreign = bool(certificate) and _is_foreign(files[path], files[AUTHORITY])
        known = {"certificate": certificate, "foreign": is_foreign}
        if certificates.needs_renewal(known, address, keep=False):
            outdated.append(peer)
    return outdated


def _restore_earlier(before: dict) -> str | None:
    """Put an earlier certificate back if the address calls for it; return the backup of the replaced one."""
    address = before["address"]
    if not certificates.can_restore(before, address):
        return None
    name = f"nodes/{before['node']}/pve-ssl.pem"
    return certificate_backups.restore(__salt__["pmxcfs.files"](name)[name], address)


def _is_foreign(text: str, authorities: str | None) -> bool:
    """Tell whether a certificate is known to have another issuer than the cluster's CA.

    The name is enough: that of each CA contains a UUID (PVE/Cluster/Setup.pm, gen_pveca_cert).
    """
    subjects = []
    for part in (authorities or "").split(PEM_BEGIN)[1:]:
        with contextlib.suppress(ValueError):
            subjects.append(certificate_backups.parse_pem(PEM_BEGIN + part).subject)
    return bool(subjects) and certificate_backups.parse_pem(text).issuer not in subjects


def _certificate(
    path: str, text: str | None, node: str, address: str | None
) -> tuple[dict | None, str, list[str]]:
    """Return what a certificate says, or None and why the file is none, and what is wrong with it."""
    if text is None:
        return None, "", [f"{path} does not exist"]
    try:
        certificate = certificate_backups.parse_pem(text)
        names = certificate_backups.read_names(certificate)
    except ValueError as exc:
        damaged = f"it is empty or damaged: {exc}"
        return None, damaged, [f"{path}: {damaged}"]
    sans = [*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))]
    end = certificate_backups.read_time(certificate, "not_valid_after")
    days_left = (end - datetime.datetime.now(datetime.timezone.utc)).days
    row = {
        "subject": certificate.subject.rfc4514_string(),
        "sans": sans,
        "not_after": end.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "days_left": days_left,
        "fingerprint": certificate.fingerprint(hashes.SHA256()).hex(":").upper(),
        "covers_name": node in sans,
        "covers_address": address in sans,
    }
    faults = []
    if not row["covers_name"]:
        faults.append(f"the name {node} is not among {', '.join(sans)}")
    if not row["covers_address"]:
        what = address or "of this node (.members has none)"
        faults.append(f"the address {what} is not among {', '.join(sans)}")
    if days_left < 0:
        faults.append(f"it ended at {row['not_after']}")
    return row, "", faults
