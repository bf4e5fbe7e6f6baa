"""What a screen offers to an operator, in the order in which he tries it.

Commands and arguments are read from the text, nodes and networks also from the data. :data:`PHRASES` is all
the English that he knows.
"""

import functools
import re
from typing import NamedTuple

from pve_corosync import messages
from pve_corosync.render.screen_blocks import format_remedy

from tests.support.screen_rules import ARGUMENT, COMMAND

STATUS = "salt-run corosync.status"
#: the warnings of status that he obeys, too.
WARNINGS = ("device-differs", "qdevice-leftover", "qdevice-mute", "skip-runs", "skip-unknown")
NODE = re.compile(r"\bpve\d\b")
#: ``{phrase: act of the operator}``. X stands for a node.
PHRASES = {
    "set corosync:device to false": "unset_device",
    "add corosync:device to the pillar": "set_device",
    "remove X from skip": "unskip",
    "remove corosync:nodes:X from the pillar": "forget",
    "within about three minutes": "wait_for_ha",
    "allow root's login": "allow_login",
    "Lift a ban": "lift_bans",
    "allow TCP 8006": "open_web_port",
    "AllowTcpForwarding": "allow_forwarding",
    "remove LISTEN_IP": "unbind_pveproxy",
}
#: it is about the nodes that the text has named.
SKIP = "to the list corosync:skip"
#: ``{command of Proxmox VE: act}``
PROGRAMS = {
    r"mv /etc/pve/nodes/pve\d/qemu-server/(\d+)\.conf /etc/pve/nodes/(pve\d)?": "move_guest",
    r"pvesr delete ([\d-]+) ?(--\w+)?": "delete_job",
    r"ha-manager set vm:(\d+) --state (\w+)": "request_state",
    r"while grep -qw (vm:\d+) /etc/pve/ha/manager_status": "wait_for_release",
}


class Way(NamedTuple):
    """One thing to try."""

    key: str  #: the code of the finding, or the kind of the verdict
    acts: tuple[tuple, ...]  #: each is the name of a method of the operator, and its arguments


@functools.cache
def _list_wordings(phrase):
    """Return a phrase as it may be printed: also at the start of a sentence, and with ``WORDS=other``."""
    forms = [phrase, phrase[0].upper() + phrase[1:]]
    return sorted({*forms, *(messages._format_template(form, {}) for form in forms)})


@functools.cache
def _compile_phrases():
    """Return ``{pattern: act}``."""
    patterns = {}
    for phrase, act in PHRASES.items():
        for form in _list_wordings(phrase):
            patterns[re.escape(form).replace("X", r"(pve\d)")] = act
    return patterns


def read_acts(text):
    """Return what a text says to type and to edit, in its order."""
    found = [(match.start(), "run", match[0]) for match in COMMAND.finditer(text)]
    for pattern, act in (_compile_phrases() | PROGRAMS).items():
        found += [(match.start(), act, *match.groups()) for match in re.finditer(pattern, text)]
    for form in _list_wordings(SKIP):
        if form in text:
            before = text.partition(form)[0]
            found.append((len(before), "skip_gone", *NODE.findall(before)))
    return tuple(row[1:] for row in sorted(found, key=lambda row: row[0]))


def list_advice(report):
    """Return ``(key, what is wrong, what to do)`` of each part of a screen that he obeys."""
    is_status = report.get("do") == "status"
    rows = []
    verdict = report.get("verdict")
    if verdict and verdict["kind"] != "healthy":
        rows.append((f"[{verdict['kind']}]", verdict["text"], verdict["command"]))
        rows += [(f"[{verdict['kind']}]", "", note) for note in verdict["also"]]
    for item in report["findings"]:
        is_error = item["severity"] == "error" and not item["data"].get("forced")
        if is_error or (is_status and item["code"] in WARNINGS):
            rows.append((item["code"], item["text"], format_remedy(item, report)))
    if report["retcode"] and not is_status:
        rows += [("next", "", text) for text in report.get("next", ())]
    return rows


def list_ways(report, networks):
    """Return the ways of a screen: what it says to type and edit, then work on the hardware, then arguments.

    If it has no command, he asks status, as the README says. A ``force=`` comes last.

    :param networks: the names that he knows.
    """
    typed, hardware, arguments = [], [], []
    if waited := report.get("verdict", {}).get("after_repair"):
        typed.append(Way("after_repair", (("repair", *waited),)))
    for key, fault, remedy in list_advice(report):
        text = f"{fault}; {remedy}"
        if acts := read_acts(text):
            typed.append(Way(key, acts))
        hardware += [Way(key, (("boot", name),)) for name in NODE.findall(text)]
        hardware += [Way(key, (("repair", name),)) for name in networks if re.search(rf"\b{name}\b", text)]
        for match in ARGUMENT.finditer(COMMAND.sub("", text)):
            arguments.append(Way(key, (("add_argument", *match.groups()),)))
    if not typed and report.get("do") != "status":
        hardware.append(Way("README", (("run", STATUS),)))
    arguments.sort(key=lambda way: way.acts[0][1] == "force")
    return [*dict.fromkeys([*typed, *hardware, *arguments])]
