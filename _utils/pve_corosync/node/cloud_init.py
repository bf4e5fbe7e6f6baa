"""Whether cloud-init writes ``/etc/hosts`` from its template at the next boot.

It does so at every boot if ``manage_etc_hosts`` is true (cloudinit/config/cc_update_etc_hosts.py). The
template gets only the host's names, so each address that it writes stands in it literally.
"""

from __future__ import annotations

import glob
import re

from pve_corosync.node import files

#: ``apt remove`` deletes this, and leaves the other files behind.
PROGRAM = "/usr/bin/cloud-init"
CONFIG = "/etc/cloud/cloud.cfg"
#: the cached vendor data and user data, which outrank the files in ``/etc/cloud``.
INSTANCE = ("/var/lib/cloud/instance/vendor-cloud-config.txt", "/var/lib/cloud/instance/cloud-config.txt")
DISABLED = "/etc/cloud/cloud-init.disabled"
TEMPLATE = "/etc/cloud/templates/hosts.debian.tmpl"

_SETTING = re.compile(r"""^manage_etc_hosts:\s*["']?(\w+)""", re.MULTILINE)
_MODULE = re.compile(r"^[^#\n]*update[-_]etc[-_]hosts", re.MULTILINE)


def read_hosts_template() -> dict | None:
    """Return ``{"file": what turns the rewrite on, "addresses": the template's}``; None if it is off."""
    config = files.read_text(files.path(CONFIG))
    lacks_module = "cloud_init_modules:" in config and not _MODULE.search(config)
    if lacks_module or not files.read(files.path(PROGRAM)) or files.read(files.path(DISABLED)) is not None:
        return None
    drop_ins = sorted(glob.glob(f"{glob.escape(files.path(CONFIG))}.d/*.cfg"))
    for path in reversed([files.path(CONFIG), *drop_ins, *map(files.path, INSTANCE)]):
        if values := _SETTING.findall(files.read_text(path)):
            if values[-1].lower() not in ("true", "yes", "on", "1", "template"):
                return None
            template = files.read_text(files.path(TEMPLATE))
            return {"file": path, "addresses": re.findall(r"^\s*([0-9a-fA-F:.]+)\s", template, re.MULTILINE)}
    return None
