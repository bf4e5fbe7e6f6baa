"""
Show a report of the runner ``corosync`` as text.

The runner names this outputter in what it returns; ``--out=json`` and the others of Salt stay possible.
"""

import importlib
import os
import sys
from typing import TYPE_CHECKING, Any

import salt.utils.color

try:
    from pve_corosync import render as show
except ImportError:  # Salt's loader of outputters does not have the folder of synced utils on the path
    show = None  # type: ignore[assignment]

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__


def output(data: Any, **kwargs: Any) -> str:
    """
    Return the text of a report.

    data
        What a function of the runner ``corosync`` returned, or ``{minion: report}`` from a node.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.status --out=corosync_table
    """
    show_ = _shown()
    if not isinstance(data, dict):
        return show_.clean(str(data))
    if data.keys() == {"retcode"}:
        return ""  # the text was refused, and standard error has the reason
    colours = salt.utils.color.get_colors(_uses_colour(), __opts__.get("color_theme"))
    parts = []
    for name, report in ({"local": data} if "do" in data else data).items():
        lines = [show_.clean(str(report))]
        if isinstance(report, dict) and "do" in report:
            lines = show_.add_colours(show_.format_report(report), colours)
        parts += lines if name == "local" else [show_.clean(f"{name}:"), *lines]
    return "\n".join(parts)


def _uses_colour() -> bool:
    """Tell whether to colour the text: ``NO_COLOR`` (no-color.org) turns it off, ``--force-color`` on."""
    refused = bool(os.environ.get("NO_COLOR")) and not __opts__.get("force_color")
    return bool(__opts__.get("color")) and not refused


def _shown() -> Any:
    if show is not None:
        return show
    folder = os.path.join(__opts__["extension_modules"], "utils")
    sys.path.append(folder)
    try:
        return importlib.import_module("pve_corosync.render")
    finally:
        sys.path.remove(folder)
