"""Write the tables of the docs that the code has: python3 scripts/make_rules.py

docs/rules.md has every finding code, docs/pillar.md the keys of the pillar, and docs/states.md the state
functions and orchestrations.
"""

import ast
import pathlib
import re
import sys
import textwrap

DOCS = pathlib.Path(__file__).resolve().parents[1] / "docs"
sys.path[:0] = [str(DOCS.parent / "_utils"), str(DOCS.parent / "scripts")]

import make_reference
from pve_corosync import findings
from pve_corosync.pillar import keys as pillar_keys
from pve_corosync.pillar import link_options  # noqa: E402

WIDTH = 120
#: how the help of an argument ``name`` without an effect begins.
STATE_ID = "The ID of the state."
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


def rules(page: str) -> str:
    """Return the page of all finding codes, each with its severity and its meaning."""
    lines = []
    for subject, rows in findings.TABLE.items():
        lines += [f"### {subject}", "", *table("code", "severity", "meaning")]
        for code, severity, is_forceable, title, _source in sorted(rows):
            lines.append(f"| `{code}` | {severity}{', forceable' * is_forceable} | {title} |")
        lines.append("")
    return replace_section(page, "Codes", lines[:-1])


def states(page: str) -> str:
    """Return the page of the state functions and the orchestrations, from their help."""
    lines = []
    for module, files in make_reference.pages("states").items():
        for _path, tree in files:
            for name, function in make_reference.functions(tree):
                if not make_reference.warning(function):
                    lines += [f"### {module}.{name}", "", *describe_state(function), ""]
    page = replace_section(page, "State functions", lines[:-1])
    paths = sorted((DOCS.parent / "states/corosync/orch").glob("*.sls"))
    rows = [describe_orchestration(path) for path in paths]
    return replace_section(page, "Orchestrations", [*table("name", "purpose", "needs", "optional"), *rows])


def describe_state(function: ast.FunctionDef) -> list[str]:
    """Return the summary of a state function, and the start of the help of each argument."""
    text = ast.get_docstring(function) or ""
    helps = dict(re.findall(r"^(\w+)\n((?: {4}.+\n)+)", text, re.M))
    names = [argument.arg for argument in function.args.args]
    defaults = dict(zip(reversed(names), reversed(function.args.defaults)))
    items = []
    for name in names:
        first, *rest = split_sentences(helps[name])
        if first != STATE_ID:
            default = getattr(defaults.get(name), "value", None)
            label = f"{name}={default}" if default else name
            kept = [sentence for sentence in rest if sentence.startswith("Default")]
            items += wrap_item(" ".join([f"`{label}`:", first, *kept]))
    return textwrap.wrap(split_sentences(text)[0], WIDTH) + ([""] + items if items else [])


def describe_orchestration(path: pathlib.Path) -> str:
    """Return the table row of an orchestration, from the comment at the top of its file."""
    text = path.read_text(encoding="utf-8")
    purpose, example = text.splitlines()[0].removeprefix("{#- ").split(":  ")
    required = re.findall(r'"(\w+)":', example)
    optional = re.findall(r"Optional in the pillar: ([\w, ]+)\.", text)[0].split(", ")
    return f"| `orch.{path.stem}` | {purpose} | {quote(required)} | {quote(optional)} |"


def split_sentences(text: str) -> list[str]:
    """Return the sentences of a docstring, as Markdown."""
    return re.split(r"(?<=\.) ", " ".join(text.replace("``", "`").split()))


def quote(names: list[str]) -> str:
    """Return names as code, with commas between them."""
    return ", ".join(f"`{name}`" for name in names)


def wrap_item(text: str) -> list[str]:
    """Return the lines of an item of a list."""
    return textwrap.wrap(text, WIDTH, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False)


def replace_section(page: str, heading: str, lines: list[str]) -> str:
    """Return a page with new lines below a heading of the second level."""
    head, rest = page.split(f"\n## {heading}\n", 1)
    _old, separator, tail = rest.partition("\n## ")
    return "\n".join([head, f"## {heading}", "", *lines, separator + tail])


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
        key.range if key.kind in ("number", "mtu") else " or ".join(f"`{word}`" for word in choice)
    )


def what(key: pillar_keys.Key) -> str:
    """Return what a key of the pillar is; an option of a link begins with its key in corosync.conf."""
    conf = [f"`{link_options.OPTIONS[key.name].conf}`"] if key.kind == "option" else []
    return "; ".join(filter(None, [*conf, key.description]))


PAGES = {DOCS / "rules.md": rules, DOCS / "pillar.md": pillar, DOCS / "states.md": states}

if __name__ == "__main__":
    for path, made in PAGES.items():
        path.write_text(made(path.read_text(encoding="utf-8")), encoding="utf-8")
