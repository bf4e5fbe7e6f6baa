"""Declarations for mypy of the globals that Salt's loader injects; never imported at run time."""

from __future__ import annotations

from typing import Any

__context__: dict[str, Any]
__grains__: dict[str, Any]
__opts__: dict[str, Any]
__pillar__: dict[str, Any]
__salt__: Any  #: functions by their names, such as ``corosync.facts``
