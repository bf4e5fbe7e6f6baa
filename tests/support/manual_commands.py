"""The command lines of a page of the manual, by section."""

import re

from tests.support.package_layout import REPO

#: what a command line in running text or in a table begins with.
PROGRAMS = r"(?:salt(?:-\w+)?|sudo|pvecm|ifreload|ip|systemctl|ha-manager|pve-[\w-]+|qm|pct|ceph) "


def read_commands(page):
    """Return ``{heading: [command line]}``, in the order of the page and without comments.

    A command is an indented line, a line behind a prompt in a fenced block, or a code span that begins with
    one of :data:`PROGRAMS`.
    """
    sections = {}
    commands = []
    is_fenced = False
    lines = iter((REPO / page).read_text(encoding="utf-8").splitlines())
    for line in lines:
        if line.strip().startswith("```"):
            is_fenced = not is_fenced
        elif is_fenced:
            commands += re.findall(r"^(?:\w+#|\$) (\S.*?)(?:\s+# .*)?$", line)
        elif heading := re.match(r"#+ (.+)", line):
            commands = sections.setdefault(heading[1], [])
        elif indented := re.match(r" {4,}([a-z].*?)(?:\s+# .*)?$", line):
            commands.append(indented[1])
        else:
            while line.count("`") % 2:  # the span goes on in the next line
                line += " " + next(lines).strip()
            commands += [span for span in re.findall(r"`([^`]+)`", line) if re.match(PROGRAMS, span)]
    return {heading: list(dict.fromkeys(found)) for heading, found in sections.items() if found}


def read_guide_steps():
    """Return this project's commands in the table that sets them beside the procedure by hand."""
    lines = read_commands("docs/commands.md")["By hand, and here"]
    rows = "".join(re.findall(r"(?m)^\|.*", (REPO / "docs/commands.md").read_text(encoding="utf-8")))
    return [line for line in lines if line.startswith("salt") and f"`{line}`" in rows]
