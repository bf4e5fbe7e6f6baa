"""The core of pve-corosync: what is decided, on plain data; docs/architecture.md has the rooms."""

__version__ = "0.4.0"

#: the source files as they were when this process imported them; ``node.upgrade`` keeps it.
imported: dict = {}
