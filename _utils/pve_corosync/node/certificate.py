"""This node's certificate, and running ``pvecm updatecerts`` without the risk of losing the certificate.

The tool has openssl write straight into ``pve-ssl.pem``, and take the serial number from a file that all
nodes share without a lock (PVE/Cluster/Setup.pm, gen_pve_ssl_cert). When two nodes sign at the same moment,
one can read an empty serial file, and its certificate is left empty. ``priv/authorized_keys`` is merged
without a lock too. So the tool always runs under a cluster-wide lock.
"""

from __future__ import annotations

import contextlib
import logging
import ssl
import time

from pve_corosync.node import cluster_file, etc_pve_client, files, subprocesses

log = logging.getLogger(__name__)

#: the name under which the certificate's backups are stored.
BACKUP = "pve-ssl.pem"
#: ``pvecm updatecerts`` gives up by itself after 80 s; its first run makes an RSA key of 4096 bits.
UPDATE_TIMEOUT_S = 95.0
#: seconds to wait for the cluster-wide lock. Each other node holds it for about 2 s, and a stale lock expires
#: after 120 s.
LOCK_WAIT_S = 300.0
RESTORE_TIMEOUT_S = 30.0
#: seconds to wait for ``/etc/pve`` to become writable again, for example through a failover, if
#: ``pvecm updatecerts`` has failed in an outage. Restoring the old certificate needs a write. The
#: cluster-wide lock, which this node holds meanwhile, stays valid for that long.
OUTAGE_WAIT_S = 90.0


def get_name() -> str:
    """Return the name of this node's certificate in ``/etc/pve``."""
    return f"nodes/{files.host()}/pve-ssl.pem"


def is_loadable(text: str | None) -> bool:
    """Return whether OpenSSL, which pveproxy uses, can read a certificate from a text."""
    # comments in a PEM file may have any bytes, but the ssl module accepts only ASCII
    pem = (text or "").encode("ascii", "ignore").decode()
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=pem)
    except (ssl.SSLError, ValueError):
        return False
    return True


def is_damaged() -> bool:
    """Return whether this node's certificate file exists, but holds no certificate."""
    text = cluster_file.read_etc_pve(get_name())
    return text is not None and not is_loadable(text)


def update(force: bool) -> dict:
    """Run ``pvecm updatecerts`` while no other node does, with a backup of the certificate.

    See ``pvecm.updatecerts`` for the result.

    :raises files.Failed: the tool failed, or left a file missing or damaged. The old certificate has then
        been restored, if there was a readable one and the error message does not say otherwise.
    """
    name = get_name()
    names = [name, f"nodes/{files.host()}/ssh_known_hosts"]
    command = ["pvecm", "updatecerts", "--force"] if force else ["pvecm", "updatecerts"]
    run = time.strftime("%Y%m%dT%H%M%S", time.gmtime())
    holder = {"node": files.host(), "what": "certificate", "run": run}
    with etc_pve_client.Lock(holder, LOCK_WAIT_S, log.info):
        before = etc_pve_client.read(names, cluster_file.READ_TIMEOUT)
        old = before[name]
        backup = files.back_up(BACKUP, old.encode("latin-1")) if old else None
        start = time.monotonic()
        try:
            subprocesses.output(command, UPDATE_TIMEOUT_S)
            seconds = round(time.monotonic() - start, 3)
            after = etc_pve_client.read(names, cluster_file.READ_TIMEOUT)
            _check_files(after)
        except files.Failed as exc:
            # Wait until /etc/pve is writable, which restoring the certificate and releasing the lock both
            # need.
            with contextlib.suppress(files.Failed):
                cluster_file.wait_writable(OUTAGE_WAIT_S)
            if not old or not is_loadable(old):
                raise
            raise files.Failed(f"{exc}; {_restore_certificate(old, backup)}") from exc
    changed = [path for path in after if after[path] != before[path]]
    return {"seconds": seconds, "present": dict.fromkeys(after, True), "changed": changed, "backup": backup}


def replace(current: str | None, text: str) -> None:
    """Write this node's certificate file, unless it has changed since it was read."""
    expected = None if current is None else current.encode("latin-1")
    lock = f"pve-corosync-certificate-{files.host()}"
    etc_pve_client.replace(RESTORE_TIMEOUT_S, get_name(), expected, text.encode("latin-1"), lock)


def _check_files(texts: dict[str, str | None]) -> None:
    if missing := [name for name, text in texts.items() if text is None]:
        raise files.Failed(f"pvecm updatecerts ended well, but these do not exist: {', '.join(missing)}")
    name = get_name()
    if not is_loadable(texts[name]):
        raise files.Failed(f"pvecm updatecerts ended well, but /etc/pve/{name} is empty or damaged")


def _restore_certificate(old: str, backup: str | None) -> str:
    """Put the old certificate back; return the outcome as part of an error message."""
    name = get_name()
    try:
        current = cluster_file.read_etc_pve(name)
        if current == old:
            return "the certificate is unchanged"
        replace(current, old)
    except files.Failed as exc:
        return f"the old certificate could not be restored ({exc}): cp {backup} /etc/pve/{name}"
    return "the old certificate was restored"
