"""Each value in a command of any message reaches its program unchanged when the operator pastes it."""

import re
import shlex
import string

import pytest
from pve_corosync import messages

parse_input = pytest.importorskip("salt.utils.args").parse_input

ODD, MARKER = "one two'three$four!five", "zzmarker"
#: a command up to its end. The programs are listed apart from ``messages.PROGRAMS``, to notice a missing one.
COMMAND = re.compile(
    r"(?<![\w/.-])(?:salt(?:-\w+)?|pve[a-z]+|qm|pct|zfs|zpool|lvs|[lv][vg]change|[a-z]+ctl|getent|ssh-[a-z-]+"
    r"|if(?:up|down|query|reload)|ethtool|nft|rm|mv|cp|ls|df|cat|grep|chown|chmod|kill|corosync-\w+"
    r"|ha-manager (?:set|crm-command|add|remove|migrate)|ceph (?:osd|-\w)|ip (?:route|link|address|-\w+)"
    r"|(?:ssh|ss|ping|mount|corosync) -\w+)(?= )"
    r"(?: (?!(?:on|and|or|there|shows|has) )(?:'[^']*'|[^\s;,()`']|\(hostname\))+)+"
)
#: a word of a command that has the marker.
MARKED_WORD = re.compile(rf"(?:'[^'{{}};]*{MARKER}[^'{{}};]*'|[^\s;,()`']*{MARKER}[^\s;,()`']*)")
NUMBER_FIELDS = {"port"}
#: fields with a part of a command line, which their caller has quoted, unless the template has quotes.
QUOTED_FIELDS = {*messages.TARGET_FIELDS, "skip", "command"}


def list_fields(*templates):
    """Return ``(name, index, format)`` of each field, also within the fields for commands."""
    fields = []
    for template in templates:
        for _literal, name, spec, _conversion in string.Formatter().parse(template):
            if name in messages.COMMAND_FIELDS:
                fields += list_fields(spec)
            elif name:
                fields.append((*re.match(r"([^.\[]*)(?:\[(.*?)\])?", name).groups(), spec))
    return fields


def render(key, field, value):
    """Return text and remedy of a message, with a value in one field and ``x`` in all others."""
    code, _, variant = key.partition("/")
    values = {}
    for name, index, spec in list_fields(*messages.MESSAGES[key], *messages.MESSAGES.get(code, ())):
        own = value if name == field else "x"
        if index:
            values[name] = [own] * 4 if index.isdigit() else values.get(name, {}) | {index: own}
        elif spec == "duration" or re.fullmatch(r"[+,.\d]*[,dfg%]", spec):
            values[name] = 1
        else:
            values.setdefault(name, [own] if spec in ("and", "or", ";", "/") else own)
    return messages.format_finding(code, variant, values)


def list_printed_values(key):
    """Yield ``(program, word with the marker, the same word with the odd value)`` for a message."""
    fields = list_fields(*messages.MESSAGES[key])
    for field in sorted({name for name, _index, _spec in fields} - NUMBER_FIELDS):
        is_quoted = field in QUOTED_FIELDS and not any(name == field and index for name, index, _ in fields)
        for marked, odd in zip(render(key, field, MARKER), render(key, field, ODD)):
            for command in COMMAND.finditer(marked):
                for number, word in enumerate(MARKED_WORD.finditer(marked), 1):
                    if command.start() < word.start() < command.end() and ("'" in word[0] or not is_quoted):
                        printed = re.fullmatch("(.+?)".join(map(re.escape, MARKED_WORD.split(marked))), odd)
                        yield command[0].split()[0], word[0], printed[number]


def is_intact(program, marked, printed):
    """Return whether a program gets the odd value from a printed word, with nothing expanded by the shell."""
    unquoted = re.sub(r"""'[^']*'|("[^"]*")""", lambda match: match[1] or " ", printed)
    try:
        words = shlex.split(printed)
    except ValueError:
        return False
    wanted = [word.replace(MARKER, ODD) for word in shlex.split(marked)]
    if program.startswith("salt") and words != wanted:  # Salt reads each argument as YAML
        args, kwargs = parse_input(words, condition=False)
        words = [*args, *(f"{name}={value}" for name, value in kwargs.items())]
    return words == wanted and not set(unquoted) & set("$!")


def test_each_value_in_each_command_is_quoted_once():
    values = [(key, *value) for key in messages.MESSAGES for value in list_printed_values(key)]
    assert len(values) > 100
    assert [value for value in values if not is_intact(*value[1:])] == []


@pytest.mark.parametrize("template", ["unknownctl show {x}", "cat '/a/{x}'"])
def test_a_command_of_an_unlisted_program_is_noticed(monkeypatch, template):
    monkeypatch.setitem(messages.MESSAGES, "some-phrase", (template, ""))
    assert [is_intact(*value) for value in list_printed_values("some-phrase")] == [False]


def test_an_escape_sequence_in_a_value_does_not_remove_its_closing_quote(monkeypatch):
    monkeypatch.setitem(messages.MESSAGES, "some-phrase", ("mv {old} {new}", ""))
    line = messages.format_message("some-phrase", old="a b\x1b]", new="\x07c d")
    assert shlex.split(line) == ["mv", "a b", "c d"]
