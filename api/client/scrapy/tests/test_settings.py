"""Tests of settings that only recent versions of Scrapy have."""

import unittest

from scrapy import Request
from scrapy.settings import Settings

from egressfleet_scrapy._settings import bind_address, check_reactor


class SettingsTest(unittest.TestCase):
    def test_requires_the_reactor(self) -> None:
        with self.assertRaisesRegex(ValueError, "^TWISTED_REACTOR_ENABLED: .*; set it to True"):
            check_reactor(Settings({"TWISTED_REACTOR_ENABLED": False}))

    def test_prefers_the_bind_address_of_the_request(self) -> None:
        settings = Settings({"DOWNLOAD_BIND_ADDRESS": "127.0.0.2"})
        self.assertEqual(bind_address(settings, Request("https://shop.test")), ("127.0.0.2", 0))
        request = Request("https://shop.test", meta={"bindaddress": ["127.0.0.3", 0]})
        self.assertEqual(bind_address(settings, request), ("127.0.0.3", 0))
