"""All messages in Pig Latin, with ``WORDS=other``: what fails then is a test that depends on their wording.

Only the prose changes: data, command lines, names in backquotes, paths and keys stay.
"""

import re

from pve_corosync import messages

#: a field, a name in backquotes, a command line to its end; or a word, and no unit
_PARTS = re.compile(
    r"\{[^{}]*(?:\{[^{}]*\}[^{}]*)*\}|`[^`]*`"
    r"|\ba run with (?=\w+=)"  # by this, ``screen_rules`` knows an argument of another command
    r"|\b(?:salt|salt-\w+|pvecm|pvesr|ha-manager|systemctl|hostnamectl|ssh|nft|grep|mv|qm|pct"
    r"|[a-z]+(?= -)) .*"
    r"|(?<![^\s(])(?!ms |min )(?P<word>[A-Za-z]{2,})(?=[,.;:?)]*(?:\s|$))"
)


def reword(text: str) -> str:
    """Return a template in other words."""
    return _PARTS.sub(lambda part: f"{part[0][1:]}{part[0][0]}ay" if part["word"] else part[0], text)


def begin() -> None:
    """Let all messages of this process be written so."""
    write = messages._format_template
    messages._format_template = lambda text, values: write(reword(text), values)
