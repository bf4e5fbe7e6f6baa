"""Parsers for the programs of a quorum device: corosync-qdevice-tool, corosync-qnetd-tool and certutil."""

from __future__ import annotations

import re

FOLDER = "/etc/corosync/qdevice/net"
#: the store of a node's QDevice certificates. It exists once the package is installed and the device was set
#: up on that node.
STORE = f"{FOLDER}/nssdb"
STATUS_COMMAND = ["corosync-qdevice-tool", "-s"]


def parse_status(text: str) -> dict[str, str]:
    """Return ``{"arbiter", "tie_breaker"}`` from ``corosync-qdevice-tool -s``; a missing value is ""."""
    return {
        "arbiter": _find_group(r"QNetd host:\s+(\S+):\d+", text),
        "tie_breaker": _find_group(r"(?m)^Tie-breaker:\s+Node with (?:node ID )?(\w+)", text),
    }


def is_connected(text: str) -> bool:
    """Return whether ``corosync-qdevice-tool -s`` shows a connection to the arbiter."""
    return _find_group(r"(?m)^State:\s+(.*)", text) == "Connected"


def is_tls_required(text: str) -> bool:
    """Return whether ``corosync-qnetd-tool -s`` shows that clients need TLS and a certificate."""
    return _find_group(r"(?m)^TLS:\s+(.*)", text) == "Required (client certificate required)"


def has_clients(text: str) -> bool:
    """Return whether ``corosync-qnetd-tool -l`` lists a client."""
    return "Client address:" in text


def list_client_ids(text: str) -> list[int]:
    """Return the nodeids that ``corosync-qnetd-tool -l`` lists (corosync-qdevice, qnetd-ipc-cmd.c)."""
    return [int(nodeid) for nodeid in re.findall(r"(?m)^ +Node ID (\d{1,10}):", text)]


def parse_common_name(text: str) -> str:
    """Return the subject's name of the certificate that ``certutil -L`` describes; "" if there is none."""
    return _find_group(r'Subject: "CN=(.*)"', text)


def extract_certificate(text: str) -> str:
    """Return the PEM certificate in a text, with Unix line endings; "" if there is none."""
    match = re.search(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", text, re.DOTALL)
    return "\n".join(line.strip() for line in match[0].split("\n")) if match else ""


def _find_group(pattern: str, text: str) -> str:
    match = re.search(pattern, text)
    return match[1] if match else ""
