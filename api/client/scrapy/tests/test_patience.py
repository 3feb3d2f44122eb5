"""Tests of how long a crawl under "egressfleet run" waits for a site."""

import unittest
from unittest.mock import patch

from egressfleet_scrapy._patience import MAX_HOSTS, Patience

MINUTE = 60


class PatienceTest(unittest.TestCase):
    def setUp(self) -> None:
        clock = patch("egressfleet_scrapy._patience.monotonic", return_value=0.0)
        self.clock = clock.start()
        self.addCleanup(clock.stop)
        self.patience = Patience()
        self.patience.note_page("shop", requested_at=0)

    def test_does_not_wait_for_site_that_has_served_nothing(self) -> None:
        self.assertFalse(self.patience.allows_wait("other", 1))

    def test_wait_must_end_within_twenty_minutes_of_last_page(self) -> None:
        self.clock.return_value = 15 * MINUTE
        self.assertTrue(self.patience.allows_wait("shop", 5 * MINUTE))
        self.assertFalse(self.patience.allows_wait("shop", 5 * MINUTE + 1))
        self.patience.note_page("shop", requested_at=15 * MINUTE)
        self.assertTrue(self.patience.allows_wait("shop", 15 * MINUTE))

    def test_only_later_request_takes_dismissal_back(self) -> None:
        self.clock.return_value = 10
        self.patience.note_dismissal("shop")
        self.patience.note_page("shop", requested_at=9)
        self.assertFalse(self.patience.allows_wait("shop", 1))
        self.patience.note_page("shop", requested_at=11)
        self.assertTrue(self.patience.allows_wait("shop", 1))

    def test_forgets_site_that_has_served_least_recently(self) -> None:
        for number in range(MAX_HOSTS):
            self.patience.note_page(str(number), requested_at=0)
            self.patience.note_page("shop", requested_at=0)
        self.assertFalse(self.patience.allows_wait("0", 1))
        self.assertTrue(self.patience.allows_wait("1", 1))
        self.assertTrue(self.patience.allows_wait("shop", 1))
