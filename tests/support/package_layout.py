"""Where the source is, and which of its packages are optional."""

import pathlib

REPO = pathlib.Path(__file__).resolve().parents[2]
CORE = REPO / "_utils" / "pve_corosync"
#: the packages that a failover does not need, with the other optional ones that each may import.
OPTIONAL: dict[str, set[str]] = {
    "fleet": {"watch"},
    "highstate": {"masterless"},
    "masterless": set(),
    "members": set(),
    "setup": set(),
    "watch": set(),
}
