"""Parsing and formatting of the times and durations that users type. Pure."""

from __future__ import annotations

import re
import time
from datetime import datetime, timedelta, timezone
from typing import Any

ALLOWED = "a time to come, within a year: 01:30, 2026-12-23T01:30 or 90m (s, m, h, d)"
#: the text that an error message appends to the allowed values of a setting or argument in seconds.
OR_DURATION = "or a duration such as 30s, 10m, 2h or 1d"
#: seconds per unit.
UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
#: a time within this many seconds of now is shown without a date.
NO_DATE_S = 20 * 3600
_CLOCK = re.compile(r"(?:([0-9]{4}-[0-9]{2}-[0-9]{2})[T ])?([0-9]{1,2}:[0-9]{2})")
_DURATION = re.compile(r"([0-9]{1,6}) ?([smhd])")
#: the numbers that YAML makes of the unquoted times 10:00 to 23:59, which it reads as minutes.
_MINUTES = range(10 * 60, 24 * 60)


def convert_duration(value: Any) -> Any:
    """Convert a duration such as ``10m`` to seconds; return other values unchanged."""
    duration = _DURATION.fullmatch(value.strip()) if isinstance(value, str) else None
    return int(duration[1]) * UNITS[duration[2]] if duration else value


def format_duration(seconds: float, is_rough: bool = False) -> str:
    """Format a duration with all its units, such as ``1 h 30 min``.

    The units let the operator notice a duration that was not read as intended.

    :param is_rough: Give only the greatest unit of which there are two, such as ``90 min`` or ``3 days``.
    """
    rest = round(seconds)
    names = {"m": "min", "d": "days" if is_rough else "d"}
    parts = []
    for unit, size in reversed(UNITS.items()):
        if rest >= (2 * size if is_rough and size > 1 else size):
            count, rest = divmod(rest, size)
            parts.append(f"{count} {names.get(unit, unit)}")
    return " ".join(parts[:1] if is_rough else parts) or "0 s"


def parse(value: Any, now: float | None = None) -> float:
    """Parse a time into epoch seconds; a time without a date means its next occurrence in local time.

    A duration such as ``90m`` means that long after ``now``.

    :param now: defaults to the current time.
    :raises ValueError: the value does not match :data:`ALLOWED`.
    """
    now = time.time() if now is None else now
    value = restore_clock(value)
    text = value.strip() if isinstance(value, str) else ""
    times: list[float] = []
    if _DURATION.fullmatch(text):
        times.append(now + convert_duration(text))
    elif clock := _CLOCK.fullmatch(text):
        today = datetime.fromtimestamp(now)
        days = [clock[1]] if clock[1] else [f"{today + timedelta(days):%Y-%m-%d}" for days in (0, 1)]
        for day in days:
            moment = datetime.strptime(f"{day} {clock[2]}", "%Y-%m-%d %H:%M")
            # Consider both readings of the local time, because one hour occurs twice when daylight saving
            # time ends.
            times += [moment.timestamp(), moment.replace(fold=1).timestamp()]
    future = [timestamp for timestamp in times if now < timestamp <= now + 366 * UNITS["d"]]
    if not future:
        raise ValueError(value)
    return min(future)


def restore_clock(value: Any) -> Any:
    """Convert a time of day that YAML read as a number back to ``HH:MM``; return other values unchanged."""
    return f"{value // 60}:{value % 60:02}" if type(value) is int and value in _MINUTES else value


def format_argument(timestamp: float) -> str:
    """Format a time with its date, so that :func:`parse` parses it the same on a later day."""
    return time.strftime("%Y-%m-%dT%H:%M", time.localtime(timestamp))


def get_utc_offset(timestamp: float) -> float:
    """Return the UTC offset of the local time zone at a time, in seconds."""
    return time.localtime(timestamp).tm_gmtoff


def format_with_zone(timestamp: float, utc_offset: float | None, now: float | None = None) -> str:
    """Format a time with its time zone, so that it reads the same on every machine.

    :param utc_offset: from :func:`get_utc_offset`; None is UTC.
    :param now: The current time. If given, the date is omitted for a time within :data:`NO_DATE_S` of it.
    """
    moment = datetime.fromtimestamp(timestamp, timezone(timedelta(seconds=utc_offset or 0)))
    return moment.strftime("%H:%M %Z" if now and abs(now - timestamp) < NO_DATE_S else "%Y-%m-%d %H:%M %Z")


def format_short(timestamp: float, now: float) -> str:
    """Format a time for a message; the date is omitted within :data:`NO_DATE_S` of now."""
    return time.strftime(
        "%H:%M" if abs(now - timestamp) < NO_DATE_S else "%Y-%m-%d %H:%M", time.localtime(timestamp)
    )
