"""The versions of Salt and of the other Python packages that the lab and the tests install.

They are pinned, so that a commit gives the same result at any time. ``LAB_NEWEST=1`` takes the newest.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

NEWEST = "LAB_NEWEST"
CONSTRAINTS = Path(__file__).with_name("constraints.txt")
INSTALLER = Path(__file__).with_name("install_salt.py")
#: the Salt of each Debian release, the main one first. A constraints file can hold only one of them.
SALT = {"trixie": "3008.7", "bookworm": "3006.30"}


def is_pinned() -> bool:
    """Return whether the pinned versions are wanted."""
    return os.environ.get(NEWEST) != "1"


def get_series(suite: str) -> str:
    """Return the series of a Debian release's Salt, such as 3008."""
    return SALT[suite].partition(".")[0]


def format_requirement(suite: str) -> str:
    """Return pip's requirement for the Salt of a Debian release."""
    return f"salt=={SALT[suite]}" if is_pinned() else f"salt=={get_series(suite)}.*"


def build_pip_variables(constraints: Path = CONSTRAINTS) -> dict[str, str]:
    """Return pip's environment variables, which pin what it installs and what it builds with."""
    if not is_pinned():
        return {}
    return dict.fromkeys(("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"), constraints.as_uri())


def build_cache_key(suite: str) -> str:
    """Return a text that changes when an installation is outdated: with the pins, or else each week."""
    versions = CONSTRAINTS.read_text(encoding="utf-8") if is_pinned() else time.strftime("%G-%V")
    return f"{format_requirement(suite)}\n{versions}\n{INSTALLER.read_text(encoding='utf-8')}"


def read_salt_version(environment: Path) -> str:
    """Return the version of Salt in a virtual environment."""
    (metadata,) = environment.glob("lib/python*/site-packages/salt-*.dist-info")
    return metadata.stem.removeprefix("salt-")
