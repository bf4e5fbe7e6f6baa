"""The record of what releases promised, ``interface.json``: ``{part: {name: [text]}}``. It only grows."""

import json
import pathlib

from tests.compat import releases

PATH = pathlib.Path(__file__).resolve().with_name("interface.json")
#: parts whose rows are values: nothing may be added to a row.
EXACT = ("defaults", "derived layouts", "effects", "exit codes")
#: ``{(part, name): reason}`` of recorded results that were wrong, and that a later release corrected.
CORRECTED = {
    ("reports", "status_both_cut"): "it named a failover onto a network that was down, and now names none",
    ("reports", "failover_both_cut"): "it failed on a network that was down, and is now refused beforehand",
    ("effects", "the consoles return without a layout, 4: salt-call --local corosync.apply degraded=True"): (
        "the command for a failover failed back as soon as the network answered"
    ),
    ("effects", "highstate fails for an invalid pillar once the failover is finished, 5: highstate"): (
        "the simulator left out the firewall state, which fails on an invalid pillar in every release"
    ),
}


def load():
    """Return the record."""
    return json.loads(PATH.read_text())


def load_binding():
    """Return the rows of the record that the code is held to: all but the corrected ones."""
    return {
        part: {name: row for name, row in rows.items() if (part, name) not in CORRECTED}
        for part, rows in load().items()
    }


def save(record):
    """Write the record, a line for each name."""
    parts = []
    for part, rows in record.items():
        lines = [f"  {json.dumps(name)}: {json.dumps(row)}" for name, row in sorted(rows.items())]
        parts.append(f" {json.dumps(part)}: {{\n" + ",\n".join(lines) + "\n }")
    PATH.write_text("{\n" + ",\n".join(parts) + "\n}\n")


def load_history():
    """Return ``{commit: record}`` of the last release, and of each later commit that changed the record."""
    path = PATH.relative_to(releases.REPO)
    log = releases.run_git("log", "--format=%h", f"{releases.LAST}..HEAD", "--", str(path))
    commits = releases.LAST, *log.decode().split()
    return {commit: json.loads(releases.run_git("show", f"{commit}:{path}")) for commit in commits}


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
    """Return ``["part, name"]`` of the rows of a record that a newer one does not keep."""
    return [
        f"{part}, {name}"
        for part, rows in old.items()
        for name, row in rows.items()
        if (part, name) not in CORRECTED
        and (name not in new.get(part, {}) or not keeps(part, row, new[part][name]))
    ]


def extend(record, offered):
    """Return the record with all that is offered. A row that breaks a promise never replaces the old one."""
    extended = {part: dict(rows) for part, rows in record.items()}
    for part, rows in offered.items():
        kept = extended.setdefault(part, {})
        for name, row in rows.items():
            if name not in kept or (part, name) in CORRECTED:
                kept[name] = row
            elif part not in ("functions", "ranges", *EXACT):
                kept[name] = sorted({*kept[name], *row})
            elif keeps(part, kept[name], row):
                kept[name] = row
    return extended


def find_unrecorded(record, offered):
    """Return ``{"part, name": [text]}`` of what is offered and not in the record."""
    unrecorded = {}
    for part, rows in extend(record, offered).items():
        for name, row in rows.items():
            old = record.get(part, {}).get(name)
            if row != old:
                unrecorded[f"{part}, {name}"] = [text for text in row if text not in (old or ())]
    return unrecorded
