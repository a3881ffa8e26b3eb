"""Timestamps and durations: reading, printing, arithmetic, and accessors with time zones.

An offset can lead a moment of year 1 or 9999 out of `datetime`'s range, so the calendar is that of a year
which repeats it. Zone names are looked up in the system's time zone database.
"""

import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

from kubernetes_cel import types
from kubernetes_cel.declarations import Function, Library, member
from kubernetes_cel.errors import EvaluationError
from kubernetes_cel.libraries.gotext import format_f, parse_int
from kubernetes_cel.values import MAX_INT, MIN_INT, Duration, Timestamp

_SECOND = 1_000_000_000
_DAY = 86400
_UNITS = {
    "ns": 1,
    "us": 1000,
    "µs": 1000,
    "μs": 1000,
    "ms": 1_000_000,
    "s": _SECOND,
    "m": 60 * _SECOND,
    "h": 3600 * _SECOND,
}
_LIMIT = 1 << 63
#: Longer texts are no durations here. Upstream reads on, at a cost of 1 whatever the length.
_MAX_DURATION = 1 << 16
_PART = re.compile(r"([0-9]*)(?:(\.)([0-9]*))?([^0-9.]*)")
_RFC3339 = re.compile(
    r"([0-9]{4})-([0-9]{2})-([0-9]{2})T([0-9]{1,2}):([0-9]{2}):([0-9]{2})"
    r"(?:[.,]([0-9]+))?(?:Z|([+-])([0-9]{2}):([0-9]{2}))\Z"
)


#: Days after which the Gregorian calendar repeats, weekdays included: 400 years.
_CYCLE = 146097
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class Civil(NamedTuple):
    """A moment on calendar and clock: its year, and all the rest in a year of `datetime`'s range like it."""

    year: int
    like: datetime


def civil(seconds: int) -> Civil:
    """The calendar date and time of a number of seconds since 1970, in the zone they were shifted to."""
    cycles, rest = divmod(seconds, _CYCLE * _DAY)
    like = _EPOCH + timedelta(seconds=rest)
    return Civil(like.year + 400 * cycles, like)


def _days(year: int, month: int, day: int) -> int:
    """Days from 1970-01-01; ValueError if the calendar has no such day."""
    cycles, year = divmod(year, 400)
    return (date(2000 + year, month, day) - _EPOCH.date()).days + (cycles - 5) * _CYCLE


_DATE = re.compile(r"([0-9]{4})-([0-9]{2})-([0-9]{2})\Z")


def is_date(text: str) -> bool:
    """Whether the text is a calendar date such as 2024-02-29."""
    match = _DATE.match(text)
    if match is None:
        return False
    try:
        _days(int(match[1]), int(match[2]), int(match[3]))
    except ValueError:
        return False
    return True


def timestamp_of_text(text: str) -> Timestamp | None:
    """An RFC 3339 timestamp as Go takes it (hours of one digit, a comma before the fraction), or None."""
    match = _RFC3339.match(text)
    if match is None:
        return None
    year, month, day, hour, minute, second = (int(match[i]) for i in range(1, 7))
    if hour > 23 or minute > 59 or second > 59:
        return None
    try:
        days = _days(year, month, day)
    except ValueError:
        return None
    nanos = int((match[7] or "0")[:9].ljust(9, "0"))
    offset = 0
    if match[8]:
        if int(match[9]) > 24 or int(match[10]) > 60:
            return None
        offset = (int(match[9]) * 60 + int(match[10])) * 60 * (-1 if match[8] == "-" else 1)
    seconds = days * _DAY + hour * 3600 + minute * 60 + second - offset
    if not Timestamp.MIN_SECONDS <= seconds <= Timestamp.MAX_SECONDS:
        raise EvaluationError("timestamp overflow")
    return Timestamp(seconds, nanos, offset)


def timestamp_of_seconds(seconds: int) -> Timestamp:
    """A number of seconds since 1970."""
    if not Timestamp.MIN_SECONDS <= seconds <= Timestamp.MAX_SECONDS:
        raise EvaluationError("timestamp overflow")
    return Timestamp(seconds)


def timestamp_text(value: Timestamp) -> str:
    """RFC 3339 with as many places as needed, in the offset it was written with."""
    year, like = civil(value.seconds + value.offset)
    text = f"{'-' if year < 0 else ''}{abs(year):04d}-{like:%m-%dT%H:%M:%S}"
    if value.nanos:
        text += f".{value.nanos:09d}".rstrip("0")
    if value.offset == 0:
        return text + "Z"
    hours, minutes = divmod(abs(value.offset) // 60, 60)
    return f"{text}{'-' if value.offset < 0 else '+'}{hours:02d}:{minutes:02d}"


def duration_of_text(text: str) -> Duration | None:
    """A duration such as `1h30m`, `-1.5s` or `0`, by Go's rules, or None."""
    if len(text) > _MAX_DURATION:
        return None
    rest = text[1:] if text[:1] in ("-", "+") else text
    if rest == "0":
        return Duration(0)
    if not rest:
        return None
    total = at = 0
    while at < len(rest):
        match = _PART.match(rest, at)
        if match is None or not (match[1] or match[3]):
            return None
        unit = _UNITS.get(match[4])
        if unit is None or len(match[1].lstrip("0")) > 19:
            return None
        value = int(match[1].lstrip("0") or "0")
        if value > _LIMIT // unit:
            return None
        value *= unit
        if match[3]:
            fraction, scale = _fraction(match[3])
            value += int(float(fraction) * (float(unit) / scale))
        total += value
        if value > _LIMIT or total > _LIMIT:
            return None
        at = match.end()
    if text[0] == "-":
        return Duration(-total)
    return Duration(total) if total < _LIMIT else None


def _fraction(digits: str) -> tuple[int, float]:
    value, scale = 0, 1.0
    for digit in digits:
        if value > (_LIMIT - 1) // 10 or value * 10 + int(digit) > _LIMIT:
            break
        value = value * 10 + int(digit)
        scale *= 10
    return value, scale


def _truncated(value: int, unit: int) -> int:
    """Division towards zero."""
    return value // unit if value >= 0 else -(-value // unit)


def duration_text(value: Duration) -> str:
    """Seconds with as many places as a double needs: `5400s`, `0.25s`."""
    whole = _truncated(value.nanos, _SECOND)
    return format_f(float(whole) + float(value.nanos - whole * _SECOND) / 1e9) + "s"


@lru_cache(maxsize=64)
def _zone(name: str) -> ZoneInfo | None:
    if name in ("", "UTC", "Local"):
        return None
    try:
        return ZoneInfo(name)
    except ValueError, OSError, KeyError:
        raise EvaluationError(f"unknown time zone {name}") from None


def _zone_offset(name: str, seconds: int) -> int:
    """Seconds east of UTC, at a moment, of a named zone or of an offset such as `-08:00`."""
    hours, colon, minutes = name.partition(":")
    if colon:
        hour = parse_int(hours, MIN_INT, MAX_INT)
        minute = parse_int(minutes, MIN_INT, MAX_INT)
        if hour is None or minute is None:
            raise EvaluationError(f'invalid time zone offset "{name}"')
        return (hour * 60 - minute if name[0] == "-" else hour * 60 + minute) * 60
    zone = _zone(name)
    if zone is None:
        return 0
    # One day off the ends of datetime's range no zone changes its offset.
    near = min(max(seconds, Timestamp.MIN_SECONDS + 2 * _DAY), Timestamp.MAX_SECONDS - 2 * _DAY)
    offset = (_EPOCH + timedelta(seconds=near)).astimezone(zone).utcoffset()
    return 0 if offset is None else offset.days * _DAY + offset.seconds


def _accessor(
    name: str, ids: tuple[str, str], field: Callable[[Civil], int], span: tuple[str, int] | None = None
) -> Function:
    def here(value: Timestamp) -> int:
        return field(civil(value.seconds))

    def there(value: Timestamp, zone: str) -> int:
        return field(civil(value.seconds + _zone_offset(zone, value.seconds)))

    overloads = [
        member(ids[0], (types.timestamp,), types.int_, here),
        member(ids[1], (types.timestamp, types.string), types.int_, there),
    ]
    if span is not None:
        id_, unit = span
        overloads.append(member(id_, (types.duration,), types.int_, _in_units(unit)))
    return Function(name, tuple(overloads))


def _in_units(unit: int) -> Callable[[Any], int]:
    return lambda value: _truncated(value.nanos, unit)


def _ids(name: str, zoned: str = "") -> tuple[str, str]:
    return f"timestamp_to_{name}", zoned or f"timestamp_to_{name}_with_tz"


def _milliseconds() -> Function:
    def here(value: Timestamp) -> int:
        return value.nanos // 1_000_000

    def there(value: Timestamp, zone: str) -> int:
        _zone_offset(zone, value.seconds)
        return value.nanos // 1_000_000

    plain, zoned = _ids("milliseconds")
    return Function(
        "getMilliseconds",
        (
            member(plain, (types.timestamp,), types.int_, here),
            member(zoned, (types.timestamp, types.string), types.int_, there),
            member("duration_to_milliseconds", (types.duration,), types.int_, _in_units(1_000_000)),
        ),
    )


LIBRARY = Library(
    "time",
    functions=(
        _accessor("getFullYear", _ids("year"), lambda at: at.year),
        _accessor("getMonth", _ids("month"), lambda at: at.like.month - 1),
        _accessor("getDayOfYear", _ids("day_of_year"), lambda at: at.like.timetuple().tm_yday - 1),
        _accessor("getDayOfMonth", _ids("day_of_month"), lambda at: at.like.day - 1),
        _accessor("getDate", _ids("day_of_month_1_based"), lambda at: at.like.day),
        _accessor("getDayOfWeek", _ids("day_of_week"), lambda at: at.like.isoweekday() % 7),
        _accessor("getHours", _ids("hours"), lambda at: at.like.hour, ("duration_to_hours", 3600 * _SECOND)),
        _accessor(
            "getMinutes", _ids("minutes"), lambda at: at.like.minute, ("duration_to_minutes", 60 * _SECOND)
        ),
        _accessor(
            "getSeconds",
            _ids("seconds", "timestamp_to_seconds_tz"),
            lambda at: at.like.second,
            ("duration_to_seconds", _SECOND),
        ),
        _milliseconds(),
    ),
)
