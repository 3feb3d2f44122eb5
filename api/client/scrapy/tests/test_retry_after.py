"""The cases of internal/base/retryafter, so that a site is paused equally long with and without interception."""

import unittest
from pathlib import Path

from scrapy.http import Headers

from egressfleet_scrapy._headers import MAX_PAUSE, retry_after

DATES = Path(__file__).resolve().parents[4] / "internal/base/retryafter/testdata/dates.txt"
NOON = "Wed, 02 Jan 2030 12:00:00 GMT"


def delay(*lines: str, date: str = NOON) -> float:
    return retry_after(Headers({"Retry-After": lines, "Date": date}))


class RetryAfterTest(unittest.TestCase):
    def test_reads_each_spelling_of_a_date_in_both_headers(self) -> None:
        for date in DATES.read_text().strip().split("\n"):
            with self.subTest(date):
                self.assertEqual(delay(date), 120)
                self.assertEqual(delay("Wed, 02 Jan 2030 12:05:00 GMT", date=date), 180)

    def test_ignores_unreadable_text(self) -> None:
        for text in [
            "", ",", "soon", "NaN", "-5", "GMT", "Jan 2, 2030",
            "Wed, 02 Jan 2030 13:02:00 CET",
            "Wednesday, 02-Jan-30 13:02:00 CET",
            "Wed, 02 Jan 2030 13:02:00 A",
            "Wed, 02 Jan 2030 13:02:00",
            "2030-01-02T13:02:00",
            "Wed, 32 Jan 2030 12:02:00 GMT",
            "1," * 512,
        ]:
            with self.subTest(text):
                self.assertEqual(delay(text), 0)

    def test_returns_the_longest_value_within_bounds(self) -> None:
        for lines, seconds in {
            "120, 120": 120,
            "0, 120,5": 120,
            "5\n120\nsoon": 120,
            "5, 2030-01-02T12:02:00Z": 120,
            "2030-01-02T11:00:00Z": 0,
            "9999-01-02T12:00:00Z": MAX_PAUSE,
        }.items():
            with self.subTest(lines):
                self.assertEqual(delay(*lines.split("\n")), seconds)
