"""The core of pve-corosync: decisions on plain data. docs/dev/architecture.md describes the packages."""

__version__ = "0.17.0.dev0"

#: the source files as they were when this process imported them; ``node.upgrade`` keeps it.
imported: dict = {}
