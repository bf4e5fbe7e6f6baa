"""The snapshot of what docs/programs.md promises, ``interface.json``: ``{part: {name: [text]}}``."""

import json
import pathlib

PATH = pathlib.Path(__file__).resolve().with_name("interface.json")
#: parts whose rows are values: nothing may be added to a row.
EXACT = ("defaults", "derived layouts", "effects", "exit codes")
#: what a test says if the code and the snapshot differ.
ADVICE = "if that is meant, say so in the changelog, and run: python3 tests/compat/interface.py"


def load():
    """Return the snapshot."""
    return json.loads(PATH.read_text())


def save(record):
    """Write the snapshot, a line for each name."""
    parts = []
    for part, rows in sorted(record.items()):
        lines = [f"  {json.dumps(name)}: {json.dumps(row)}" for name, row in sorted(rows.items())]
        parts.append(f" {json.dumps(part)}: {{\n" + ",\n".join(lines) + "\n }")
    PATH.write_text("{\n" + ",\n".join(parts) + "\n}\n")


def keeps(part, old, new):
    """Tell whether a row offers all that an older one did."""
    if part == "functions":
        fixed = [argument for argument in old if not argument.startswith("**")]
        added = new[len(fixed) :]
        return new[: len(fixed)] == fixed and all("=" in one or one.startswith("*") for one in added)
    if part == "ranges" and old[0].isdigit():
        return int(new[0]) <= int(old[0]) and int(new[1]) >= int(old[1])
    return new == old if part in EXACT else set(old) <= set(new)


def find_lost(old, new):
    """Return ``{"part, name": [text]}`` of what one record has, and another does not keep."""
    lost = {}
    for part, rows in old.items():
        for name, row in rows.items():
            now = new.get(part, {}).get(name)
            if now is None or not keeps(part, row, now):
                lost[f"{part}, {name}"] = [text for text in row if text not in (now or ())] or row
    return lost
