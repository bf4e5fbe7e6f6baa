"""The check of the verdicts' wording."""

import inspect
import time

import pytest
from pve_corosync.diagnosis import verdict

from tests.support import golden
from tests.support.builders.verdicts import GOLDEN_FILE, format_heading


def format_screen(row):
    return "\n".join([row["text"], *([f"  {row['command']}"] if row["command"] else []), *row["also"]])


@pytest.fixture
def golden_verdicts(request):
    """Compare the verdicts of a test without parameters with its section of the golden file."""
    if inspect.signature(request.function).parameters:
        yield
        return
    rows = []
    diagnose = verdict.verdict

    def record(*args, **kwargs):
        rows.append(diagnose(*args, **kwargs))
        return rows[-1]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(verdict, "verdict", record)
        patch.setenv("TZ", "UTC")
        time.tzset()
        yield
    time.tzset()
    golden.check_section(GOLDEN_FILE, format_heading(request.node.name), map(format_screen, rows))
