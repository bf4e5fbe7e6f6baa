"""
Show a report of the runner ``corosync`` as text.

The runner names this outputter in what it returns; ``--out=json`` and the others of Salt stay possible.
"""

import importlib
import os
import sys
from typing import TYPE_CHECKING, Any

import salt.utils.color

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
    render = _import_render()
    if not isinstance(data, dict):
        return render.clean(str(data))
    if data.keys() == {"retcode"}:
        return ""  # the text was refused, and standard error has the reason
    colours = salt.utils.color.get_colors(_uses_colour(), __opts__.get("color_theme"))
    parts = []
    for name, report in ({"local": data} if "do" in data else data).items():
        lines = [render.clean(str(report))]
        if isinstance(report, dict) and "do" in report:
            lines = render.add_colours(render.format_report(report), colours)
        parts += lines if name == "local" else [render.clean(f"{name}:"), *lines]
    return "\n".join(parts)


def _uses_colour() -> bool:
    """Tell whether to colour the text: ``NO_COLOR`` (no-color.org) turns it off, ``--force-color`` on."""
    refused = bool(os.environ.get("NO_COLOR")) and not __opts__.get("force_color")
    return bool(__opts__.get("color")) and not refused


def _import_render() -> Any:
    """Import the renderer; Salt's loader of outputters lacks the folder of synced utils on the path."""
    folder = os.path.join(__opts__["extension_modules"], "utils")
    sys.path.append(folder)
    try:
        return importlib.import_module("pve_corosync.render")
    finally:
        sys.path.remove(folder)
