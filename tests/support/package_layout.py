"""Where the source is, and which of its packages are optional."""

import pathlib

REPO = pathlib.Path(__file__).resolve().parents[2]
CORE = REPO / "_utils" / "pve_corosync"
#: what a failover does not need: the other extras that each may use. No room of the core imports one.
EXTRAS: dict[str, set[str]] = {
    "fleet": {"watch"},
    "highstate": {"masterless"},
    "masterless": set(),
    "members": set(),
    "watch": set(),
}
