"""Findings with any text, for tests that need no message of the catalogs."""

from pve_corosync.findings import CODES, found


def finding(code, text, *, data=None, **options):
    """Return a finding; ``options`` are those of ``findings.found``."""
    defaults = {key: CODES[code][key] for key in ("severity", "forceable")}
    item = found("attention", words={"text": ""}, **(defaults | options))
    return item | {"code": code, "text": text, "data": dict(data or {})}
