"""Tests that changes to a request do not outlive their attempt."""

import unittest

from scrapy import Request

from egressfleet_scrapy._headers import FAIL_ON_PAUSE
from egressfleet_scrapy._requests import rescheduled, set_proxy, switch_on, undo_changes


class UndoTest(unittest.TestCase):
    def test_restores_a_copy_and_keeps_the_spiders_switches(self) -> None:
        request = Request("http://shop.test", meta={"dont_cache": True})
        switch_on(request, "dont_cache")
        switch_on(request, "dont_redirect")
        set_proxy(request, "http://gateway.test:8888", b"Basic token")
        copy = rescheduled(request)
        self.assertTrue(copy.dont_filter)
        self.assertEqual(copy.headers, {})
        undo_changes(copy)
        self.assertFalse(copy.dont_filter)
        self.assertEqual(copy.meta, {"dont_cache": True})

    def test_removes_the_option_for_the_gateway(self) -> None:
        # After a redirect to HTTPS, the header would travel inside the tunnel and reach the site.
        request = Request("http://shop.test")
        set_proxy(request, "http://gateway.test:8888")
        request.headers["Proxy-Connection"] = FAIL_ON_PAUSE
        undo_changes(request)
        self.assertEqual(request.headers, {})
