"""Reads the spellings of a date that the gateway reads, in internal/base/retryafter.

email.utils takes an unknown time zone for UTC, which can be hours off. strptime's month names depend on the locale.
"""

from __future__ import annotations

import re
from datetime import datetime

MAX_LINE = 512  # characters; it bounds the work that a broken site causes

_WEEKDAY = re.compile(r"\b(MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*,?")
_MONTHS = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"]
_ZONE_OFFSETS = {
    "GMT": "+0000", "UTC": "+0000", "UT": "+0000", "Z": "+0000",
    "EST": "-0500", "EDT": "-0400",
    "CST": "-0600", "CDT": "-0500",
    "MST": "-0700", "MDT": "-0600",
    "PST": "-0800", "PDT": "-0700",
}

_TIME = r"(?P<time>\d\d?:\d\d:\d\d)(\.\d+)?"
_SPELLINGS = [
    rf"(?P<day>\d+)[ -](?P<month>[A-Z]+)[ -](?P<year>\d+) {_TIME} ?(?P<zone>\S+)",  # HTTP and email
    rf"(?P<year>\d\d\d\d)-(?P<month>\d\d)-(?P<day>\d\d)[T ]{_TIME} ?(?P<zone>\S+)",  # RFC 3339
    rf"(?P<month>[A-Z]+) (?P<day>\d+) {_TIME} (?P<year>\d\d\d\d)",  # asctime, which is in UTC
]


def split_values(line: bytes) -> list[str]:
    """Separates a header at its commas. The values are in upper case, with single spaces, and without weekdays."""
    if len(line) > MAX_LINE:
        return []
    text = _WEEKDAY.sub("", line.decode("latin-1").upper())
    return [" ".join(value.split()) for value in text.split(",") if value.strip()]


def timestamp(value: str) -> float | None:
    """Returns the Unix time of a result of split_values, or None if it is not a date."""
    for spelling in _SPELLINGS:
        if match := re.fullmatch(spelling, value):
            return _timestamp_of(**match.groupdict())
    return None


def _timestamp_of(year: str, month: str, day: str, time: str, zone: str = "UTC") -> float | None:
    if month in _MONTHS:
        month = str(_MONTHS.index(month) + 1)
    offset = _ZONE_OFFSETS.get(zone, zone)
    year_format = "%y" if len(year) == 2 else "%Y"
    try:
        date = datetime.strptime(f"{year} {month} {day} {time} {offset}", f"{year_format} %m %d %H:%M:%S %z")
    except ValueError:
        return None
    return date.timestamp()
