"""Digests of the files in ``/etc/pve``, by which the two sides of a split brain are compared. Pure.

A digest goes to Salt's job cache, and the plain SHA-256 of a password lets a reader test guesses. So a file
that may hold a password gets an HMAC, with a key that only the nodes have.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Mapping

KEYED_PREFIX = "hmac-"
#: the file from which the HMAC key is made. Proxmox VE creates it with the cluster, and never rotates it.
CA_KEY = "priv/pve-root-ca.key"
#: a prefix for the secret (the CA's key, or else Corosync's authkey) that keys the digests of files with
#: passwords. HMAC replaces a long key by its SHA-256, and the nodes report the SHA-256 of the authkey.
#: Without the prefix, a reader of that reported digest could have the HMAC key.
_KEY_LABEL = b"pve-corosync file digest\0"
#: the files in ``/etc/pve/priv`` that hold no guessable password, but public keys, random keys or this
#: project's notes. They get a plain SHA-256 instead of an HMAC: it reveals no secret, and can be compared
#: with the digest from a node whose release reports no HMACs.
_UNGUESSABLE = re.compile(
    r"priv/(?:authorized_keys|known_hosts|authkey\.key|pve-root-ca\.key|ceph[^/]*\.keyring|pve-corosync[^/]*)"
)
#: matches a password in a file outside of ``priv``: in a URL, as of ``http_proxy``, or in a section's option.
_PASSWORD = re.compile(
    rb"://[^/\s]*:[^/\s]*@|^[ \t]+(?:[\w-]*(?:password|secret|token|key))[ \t]", re.MULTILINE
)


def compute_digests(contents: Mapping[str, bytes], spare_key: bytes) -> dict[str, str]:
    """Return ``{path: digest}`` of all files.

    :param contents: ``{path below /etc/pve: content}`` of the files.
    :param spare_key: A secret of the cluster, which serves as the HMAC key if the files lack the CA's key.
    """
    key = _KEY_LABEL + (contents.get(CA_KEY) or spare_key)
    return {
        path: KEYED_PREFIX + hmac.new(key, data, "sha256").hexdigest()
        if _may_hold_password(path, data)
        else hashlib.sha256(data).hexdigest()
        for path, data in contents.items()
    }


def _may_hold_password(path: str, data: bytes) -> bool:
    if "priv" in path.split("/")[:-1]:
        return not _UNGUESSABLE.fullmatch(path)
    return _PASSWORD.search(data) is not None
