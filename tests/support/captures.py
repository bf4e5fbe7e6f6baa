"""The recorded outputs of real tools in ``tests/captures``."""

import re
from pathlib import Path

FOLDER = Path(__file__).parents[1] / "captures"


def read(path):
    """Return (command, rc, stdout, stderr) of a capture."""
    match = re.fullmatch(
        r"node: \S+\ncommand: (.*)\nexit: (\d+)\nwall: \S+\n--stdout--\n(.*)--stderr--\n(.*)--end--\n",
        path.read_text(),
        re.DOTALL,
    )
    assert match, f"{path} is no capture"
    return match[1], int(match[2]), match[3], match[4]
