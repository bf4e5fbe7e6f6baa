"""TLS handshakes with pveproxy: the certificate that it serves here, and whether other nodes accept this one.

pveproxy reads its certificate file only at a start or a reload.
"""

from __future__ import annotations

import hashlib
import os
import re
import socket
import ssl
from typing import TypedDict

from pve_corosync.node import certificate, cluster_file, etc_pve_client, files, service_reload, subprocesses
from pve_corosync.node.wait import poll_until
from pve_corosync.texts import decode_utf8
from pve_corosync.tools import system

PORT = 8006
HANDSHAKE_TIMEOUT_S = 3.0
#: seconds to wait for another node's port. A firewall that drops it delays each checklist by that much. The
#: kernel repeats a lost request after 1 s.
CONNECT_TIMEOUT_S = 1.2
#: seconds to wait for pveproxy to serve a new certificate after a reload. Its old workers serve the old
#: certificate until 5 s after the daemon is back (PVE/Daemon.pm).
RELOAD_TIMEOUT_S = 30.0
DEFAULTS = "/etc/default/pveproxy"

_KEY_FILE = re.compile(r"""^[ \t]*(?:export +)?TLS_KEY_FILE=["']?([^"'\s]+)""", re.MULTILINE)
_PEM = re.compile(f"{ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", re.DOTALL)


class ServedCertificate(TypedDict):
    """The fingerprints of the certificate that pveproxy serves, and of the file that it should serve."""

    fingerprint: str | None  #: None if the handshake failed
    file: str
    #: the fingerprint of the certificate in ``file``, which pveproxy should serve
    expected: str


def read_served() -> ServedCertificate | None:
    """Return the served certificate, or None if nothing listens or there is no file to compare it with."""
    address = _find_listener()
    if not address:
        return None
    name, text = _read_file()
    pem = _PEM.search(text)
    if not pem or not certificate.is_loadable(pem[0]):
        return None
    expected = _compute_fingerprint(ssl.PEM_cert_to_DER_cert(pem[0]))
    return {"fingerprint": _fetch_fingerprint(address), "file": f"/etc/pve/{name}", "expected": expected}


def describe_mismatch(served: ServedCertificate | None) -> str:
    """Return a message if pveproxy is known to serve a certificate other than its file; otherwise ""."""
    if not served or served["fingerprint"] in (None, served["expected"]):
        return ""
    return f"pveproxy serves another certificate than {served['file']}"


def needs_reload() -> bool:
    """Return whether pveproxy listens, and is not known to serve its certificate file."""
    served = read_served()
    return served is not None and served["fingerprint"] != served["expected"]


def load_certificate() -> None:
    """Reload pveproxy if it needs that for its certificate file.

    :raises files.Failed: the reload failed or had no effect.
    """
    if needs_reload():
        reload_proxy()


def reload_proxy() -> service_reload.Outcome:
    """Reload pveproxy. If it was serving another certificate than its file, wait until no worker does.

    :raises files.Failed: the reload failed or had no effect.
    """
    served = read_served()
    if not served or not describe_mismatch(served):
        return service_reload.reload_service("pveproxy")
    old_workers = service_reload.list_workers("pveproxy")
    outcome = service_reload.reload_service("pveproxy")
    _wait_for_certificate(served, old_workers)
    return outcome


def _wait_for_certificate(before: ServedCertificate, old_workers: set[str]) -> None:
    def find_obstacle() -> str:
        if any(os.path.exists(files.path(f"/proc/{pid}")) for pid in old_workers):
            return "workers of pveproxy still have the old certificate"
        if (address := _find_listener()) and (fingerprint := _fetch_fingerprint(address)):
            return describe_mismatch(before | {"fingerprint": fingerprint})
        return f"pveproxy does not answer on port {PORT}"

    try:
        poll_until(find_obstacle, RELOAD_TIMEOUT_S, 0.05)
    except files.Failed as exc:
        raise files.Failed(f"{exc}. See: journalctl -u pveproxy") from exc


def _find_listener() -> str | None:
    tables = map(files.read_sockets, ("tcp", "tcp6"))
    return next(filter(None, (system.find_listener(table, PORT) for table in tables)), None)


def _read_file() -> tuple[str, str]:
    """Return the name and text of the certificate file that pveproxy should serve.

    That is the custom ``pveproxy-ssl.pem`` if it has a key, and otherwise ``pve-ssl.pem`` (pveproxy.pm).
    """
    own = certificate.get_name()
    custom, key = (f"nodes/{files.host()}/pveproxy-ssl.{suffix}" for suffix in ("pem", "key"))
    try:
        texts = etc_pve_client.read([own, custom, key], cluster_file.READ_TIMEOUT)
    except etc_pve_client.NoAnswer:
        return own, ""
    name = custom if texts[custom] is not None and _has_custom_key(texts[key] is not None) else own
    return name, texts[name] or ""


def _has_custom_key(is_beside: bool) -> bool:
    """Return whether the custom certificate's key exists, at ``TLS_KEY_FILE`` if that is set.

    :param is_beside: Whether ``pveproxy-ssl.key`` exists, which is the default place of the key.
    """
    paths = _KEY_FILE.findall(decode_utf8(files.read_text(files.path(DEFAULTS))))
    return os.path.isfile(files.path(paths[-1])) if paths else is_beside


def try_handshakes(addresses: dict[str, str]) -> dict[str, str]:
    """Return ``{node: error or ""}`` of a handshake with each address, all tried at once.

    The result is empty if pveproxy does not listen on this node, which then hands no requests to others.
    """
    if not _find_listener():
        return {}
    return subprocesses.map_in_threads(lambda node: _find_handshake_error(addresses[node]), addresses)


def _find_handshake_error(address: str) -> str:
    try:
        _fetch_certificate(address, CONNECT_TIMEOUT_S)
    except (ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionResetError, BrokenPipeError):
        return "closed before the TLS handshake"  # as pveproxy does to a client that it does not allow
    except TimeoutError:
        return "timed out"
    except OSError as exc:
        return exc.strerror or str(exc)
    return ""


def _fetch_fingerprint(address: str) -> str | None:
    try:
        der = _fetch_certificate(address, HANDSHAKE_TIMEOUT_S)
    except OSError:
        return None
    return _compute_fingerprint(der) if der else None


def _fetch_certificate(address: str, connect_timeout: float) -> bytes | None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # No verification is needed, because no data is sent.
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    with socket.create_connection((address, PORT), connect_timeout) as connection:
        connection.settimeout(HANDSHAKE_TIMEOUT_S)
        with context.wrap_socket(connection) as session:
            return session.getpeercert(binary_form=True)


def _compute_fingerprint(der: bytes) -> str:
    return hashlib.sha256(der).digest().hex(":").upper()
