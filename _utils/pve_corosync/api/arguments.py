"""The argument types of public functions. Each type parses a value, and describes the allowed values."""

from __future__ import annotations

import math
import re
import typing
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from pve_corosync import timespec
from pve_corosync.texts import clean

_LINE = re.compile(r"[^\x00-\x1f\x7f-\x9f]{1,4096}")

#: the maximum length of the reason for a planned failover.
MAX_REASON_LENGTH = 200


@dataclass(frozen=True)
class ArgumentType:
    """The type of an argument: its parser, and a description of the allowed values."""

    #: returns the converted value; raises TypeError or ValueError for an invalid one
    parse: Callable[[Any], Any]
    #: the allowed values, for the error message
    allowed: str


def satisfying(predicate: Callable[[Any], Any], allowed: str) -> ArgumentType:
    """Return an argument type that allows the values that satisfy a predicate."""

    def read(value: Any) -> Any:
        if not predicate(value):
            raise ValueError(value)
        return value

    return ArgumentType(read, allowed)


def one_of(*values: str) -> ArgumentType:
    """Return an argument type that allows only the given words."""
    return satisfying(lambda value: value in values, ", ".join(value or "''" for value in values))


def up_to(maximum: int, allow_zero: bool = False) -> ArgumentType:
    """Return an argument type for seconds with an upper bound; ``allow_zero`` also allows 0."""

    def read(value: Any) -> float:
        number = _parse_seconds(value)
        if number > maximum or not (number or allow_zero):
            raise ValueError(value)
        return number

    lowest = "0" if allow_zero else "above 0"
    return ArgumentType(read, f"seconds, {lowest} to {maximum}, {timespec.OR_DURATION}")


def _parse_flag(value: Any) -> bool:
    if not isinstance(value, int) or value not in (0, 1):
        raise ValueError(value)
    return bool(value)


def _parse_seconds(value: Any) -> float:
    value = timespec.convert_duration(value)
    if isinstance(value, bool) or not 0 <= float(value) < math.inf:
        raise ValueError(value)
    return float(value)


def _make_integer_parser(minimum: int) -> Callable[[Any], int]:
    def read(value: Any) -> int:
        is_scalar = isinstance(value, (int, str)) and not isinstance(value, bool)
        if not is_scalar or not re.fullmatch("[0-9]{1,20}", str(value)) or int(value) < minimum:
            raise ValueError(value)
        return int(value)

    return read


def _is_line(value: Any) -> bool:
    return isinstance(value, str) and bool(_LINE.fullmatch(value)) and bool(value.strip())


def parse_name(value: Any) -> str:
    """Return a name as a string; Salt parses an all-digit name as a number."""
    if isinstance(value, bool) or not isinstance(value, (str, int)) or not _is_line(str(value)):
        raise ValueError(value)
    return str(value)


def parse_names(value: Any) -> list[str]:
    """Return a list of unique names, from a list or a comma-separated string."""
    is_list = isinstance(value, (list, tuple))
    names = [parse_name(item) for item in (value if is_list else [value])]
    names = names if is_list else names[0].split(",")
    return list(dict.fromkeys(name.strip() for name in names if name.strip()))


def _parse_reason(value: Any) -> str:
    """Return a reason as one line; Salt parses an all-digit reason as a number."""
    if isinstance(value, bool) or not isinstance(value, (str, int, float)):
        raise TypeError(value)
    text = " ".join(clean(" ".join(str(value).split())).split())
    if not 0 < len(text) <= MAX_REASON_LENGTH:
        raise ValueError(value)
    return text


Flag = Annotated[bool, ArgumentType(_parse_flag, "True, False")]
Seconds = Annotated[float, ArgumentType(_parse_seconds, f"seconds, 0 or more, {timespec.OR_DURATION}")]
Number = Annotated[int, ArgumentType(_make_integer_parser(0), "a whole number, 0 or more")]
Count = Annotated[int, ArgumentType(_make_integer_parser(1), "a number, 1 or more")]
Name = Annotated[str, ArgumentType(parse_name, "a name, one line of text")]
_NAMES = ArgumentType(parse_names, "a list of names, or names with commas between")
Names = Annotated[list[str], _NAMES]
#: like ``Names``, but "" and False also mean an empty list, because scripts pass these values.
SomeNames = Annotated[
    list[str],
    ArgumentType(lambda value: [] if value == "" or value is False else parse_names(value), _NAMES.allowed),
]
Line = Annotated[str, satisfying(_is_line, "one line of text")]
Text = Annotated[str, satisfying(lambda value: isinstance(value, str), "text")]
Path = Annotated[str, satisfying(lambda value: _is_line(value) and value[0] == "/", "an absolute path")]
Data = Annotated[dict, satisfying(lambda value: isinstance(value, Mapping), "a mapping")]
Document = Annotated[
    dict | str,
    satisfying(
        lambda value: isinstance(value, Mapping) or (isinstance(value, str) and value.strip()),
        "a mapping, or its text as JSON or YAML",
    ),
]
Pattern = Annotated[
    str | list,
    satisfying(
        lambda value: _is_line(value) or parse_names(value) is not None,
        "a pattern of minion ids, or a list of them",
    ),
]
Rows = Annotated[list, satisfying(lambda value: isinstance(value, (list, tuple)), "a list")]
Until = Annotated[float, ArgumentType(timespec.parse, timespec.ALLOWED)]
Reason = Annotated[str, ArgumentType(_parse_reason, f"a reason of 1 to {MAX_REASON_LENGTH} characters")]
Strategy = Annotated[str, one_of("live", "restart")]


def get_argument_type(annotation: Any) -> tuple[ArgumentType, bool]:
    """Return the argument type in a parameter's annotation, and whether None is allowed.

    :raises TypeError: The annotation has no argument type. This keeps a public function with unchecked
        arguments from being loaded.
    """
    alternatives = (annotation,) if hasattr(annotation, "__metadata__") else typing.get_args(annotation)
    for alternative in alternatives:
        for argument_type in getattr(alternative, "__metadata__", ()):
            if isinstance(argument_type, ArgumentType):
                return argument_type, type(None) in alternatives
    raise TypeError(f"{annotation!r} is no kind of argument")
