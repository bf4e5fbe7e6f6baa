"""Write the tables of the docs that the code has: python3 scripts/make_rules.py

docs/rules.md is every finding code; docs/pillar.md has the keys of the pillar in its tables.
"""

import pathlib
import re
import sys

DOCS = pathlib.Path(__file__).resolve().parents[1] / "docs"
sys.path.insert(0, str(DOCS.parent / "_utils"))

from pve_corosync import findings
from pve_corosync.pillar import keys as pillar_keys
from pve_corosync.pillar import link_options  # noqa: E402

#: what a key takes, by its kind.
KINDS = {
    "address": "IP address",
    "addresses": "mapping network → IP address",
    "cluster_name": "text",
    "device": "mapping, or `false`",
    "fast_ping": "mapping, or `{}`",
    "firewall": "mapping",
    "flag": "true or false",
    "layout": "name of a layout",
    "layouts": "mapping of names",
    "links": "mapping of link numbers 0 to 7",
    "management": "list of addresses and CIDRs",
    "minion": "text",
    "network": "network",
    "node": "name of a node",
    "nodes": "mapping of node names",
    "skip": "list of node names",
    "watch": "mapping, or none",
}


def rules(_page: str = "") -> str:
    """Return the page of all finding codes, by subject."""
    lines = [
        "# Findings",
        "",
        "Every code that this project prints. Your screen shows the values, the place and the command to",
        "type; `--out=json` has them as `text`, `data` and `remedy`. An *error* refuses the work;",
        "`force=[code]` accepts a forceable one. The severity here is the usual one: what the run corrects",
        "is only a warning, and what keeps Corosync from starting is an error before a restart. More about:",
        "[a split brain](safety.md#split-brain-both-sides-have-quorum), [a lost node](lost-node.md),",
        "[the watch](watch.md).",
        "",
    ]
    for subject, rows in findings.TABLE.items():
        lines += [f"## {subject}", "", *table("code", "severity", "what it says")]
        for code, severity, forceable, title, _source in rows:
            lines.append(f"| `{code}` | {severity}{', forceable' * forceable} | {title} |")
        lines.append("")
    return "\n".join(lines)


def pillar(page: str) -> str:
    """Return the page of the pillar with the tables as the schema has them."""
    for section, keys in pillar_keys.TABLE.items():
        rows = []
        for key in keys.values():
            default = "required" if key.default == "needed" else key.default
            rows.append(f"| `{key.name}` | {takes(key)} | {default} | {what(key)} |")
        lines = "\n".join([*table("key", "type", "default", "what it is"), *rows])
        head, rest = page.split(f"\n## `{section}`\n", 1)
        page = f"{head}\n## `{section}`\n" + re.sub(r"(?m)(^\|.*\n)+", lambda _: f"{lines}\n", rest, count=1)
    return page


def table(*names: str) -> list[str]:
    """Return the head of a table."""
    return [f"| {' | '.join(names)} |", "|" + " --- |" * len(names)]


def takes(key: pillar_keys.Key) -> str:
    """Return what a key of the pillar takes."""
    option = link_options.OPTIONS.get(key.name)
    if key.kind == "option" and option and not option.values:
        if option.high == link_options.U32:
            return f"from {option.low} {option.unit}" if option.low else f"number of {option.unit}"
        return f"{option.low} to {option.high}"
    choice = option.values if key.kind == "option" and option else key.range.split()
    return KINDS.get(key.kind) or (
        key.range if key.kind == "number" else " or ".join(f"`{word}`" for word in choice)
    )


def what(key: pillar_keys.Key) -> str:
    """Return what a key of the pillar is; an option of a link begins with its key in corosync.conf."""
    conf = [f"`{link_options.OPTIONS[key.name].conf}`"] if key.kind == "option" else []
    return "; ".join(filter(None, [*conf, key.description]))


PAGES = {DOCS / "rules.md": rules, DOCS / "pillar.md": pillar}

if __name__ == "__main__":
    for path, made in PAGES.items():
        path.write_text(made(path.read_text(encoding="utf-8")), encoding="utf-8")
