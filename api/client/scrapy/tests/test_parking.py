"""Tests of what Scrapy gets for a request that is parked."""

import unittest
from unittest.mock import Mock

from scrapy import Request
from scrapy.settings import Settings
from twisted.python.failure import Failure

from egressfleet_scrapy._parking import Parked, Parking
from egressfleet_scrapy._pauses import Pauses


class ParkingTest(unittest.TestCase):
    def test_errback_is_skipped_once_and_gives_spider_middlewares_no_output(self) -> None:
        errback = Mock()
        request = Request("https://shop.example/", errback=errback)
        with self.assertRaises(Parked) as raised:
            Parking(Mock(settings=Settings()), Pauses()).park(request, "shop.example")
        failure = Failure(raised.exception)

        self.assertIs(request.errback(failure), failure)
        errback.assert_not_called()
        self.assertIs(request.errback, errback)
