"""Backups of this node's earlier certificates.

A failback restores the earlier certificate, so that clients that have pinned it work again. The backups still
match the node's key, because ``pvecm updatecerts --force`` keeps that key (PVE/Cluster/Setup.pm).
"""

from __future__ import annotations

import contextlib
import datetime
from collections.abc import Iterator
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from pve_corosync.node import certificate, cluster_file, files

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes


def list_addresses(current: str) -> tuple[list[str], list[str]]:
    """Return the IP addresses of the backups that could replace this certificate, and those put aside.

    An address is put aside if an older certificate has it, and the current one lacks it. A newer backup is
    that of a failover which has ended.
    """
    present = parse_pem(current)
    backups = [*_list_candidates(current)]
    issued = read_time(present, "not_valid_before")
    older = [row for row in backups if read_time(parse_pem(row[0]), "not_valid_before") <= issued]
    own = {str(address) for address in read_names(present).get_values_for_type(x509.IPAddress)}
    restorable, earlier = ({address for row in rows for address in row[1]} for rows in (backups, older))
    return sorted(restorable), sorted(earlier - own)


def restore(current: str, address: str) -> str | None:
    """Restore the newest backed-up certificate that covers an address.

    Return the path at which the replaced certificate was backed up. If no backup covers the address, or the
    backup does not match the node's key, change nothing and return None.
    """
    text = next((text for text, addresses in _list_candidates(current) if address in addresses), None)
    if text is None or not _fits_key(parse_pem(text)):
        return None
    backup = files.back_up(certificate.BACKUP, current.encode("latin-1"))
    certificate.replace(current, text)
    return backup


def _list_candidates(current: str) -> Iterator[tuple[str, list[str]]]:
    """Yield ``(PEM text, IP addresses)`` of each earlier certificate that could be restored, newest first.

    Such a backup is valid now, names this node, and has the key and issuer of the certificate ``current``.
    """
    reference = parse_pem(current)
    key = _encode_public_key(reference)
    for path in reversed(files.backups(certificate.BACKUP)):
        text = files.read_text(path)
        try:
            earlier = parse_pem(text)
            names = read_names(earlier)
        except ValueError:
            continue
        # The issuer's name identifies the CA, because the name of each cluster CA contains a UUID
        # (PVE/Cluster/Setup.pm, gen_pveca_cert).
        if earlier.issuer != reference.issuer or _encode_public_key(earlier) != key:
            continue
        if _is_valid_now(earlier) and files.host() in names.get_values_for_type(x509.DNSName):
            yield text, [str(address) for address in names.get_values_for_type(x509.IPAddress)]


def read_names(owner: x509.Certificate) -> x509.SubjectAlternativeName:
    try:
        return owner.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return x509.SubjectAlternativeName([])


def read_time(owner: x509.Certificate, name: str) -> datetime.datetime:
    # Before version 42, cryptography lacks the ``*_utc`` attributes, so add the time zone to the plain ones.
    return getattr(owner, f"{name}_utc", None) or getattr(owner, name).replace(tzinfo=datetime.timezone.utc)


def _is_valid_now(earlier: x509.Certificate) -> bool:
    now = datetime.datetime.now(datetime.timezone.utc)
    return read_time(earlier, "not_valid_before") <= now < read_time(earlier, "not_valid_after")


def _fits_key(earlier: x509.Certificate) -> bool:
    text = cluster_file.read_etc_pve(f"nodes/{files.host()}/pve-ssl.key") or ""
    with contextlib.suppress(ValueError, TypeError, UnsupportedAlgorithm):
        key = serialization.load_pem_private_key(text.encode("latin-1"), password=None)
        return _encode_public_key(key) == _encode_public_key(earlier)
    return False


def _encode_public_key(owner: x509.Certificate | PrivateKeyTypes) -> bytes:
    form = serialization.PublicFormat.SubjectPublicKeyInfo
    return owner.public_key().public_bytes(serialization.Encoding.DER, form)


def parse_pem(text: str) -> x509.Certificate:
    """Return the certificate in a text; raise ValueError if it has none."""
    return x509.load_pem_x509_certificate(text.encode("latin-1"))
