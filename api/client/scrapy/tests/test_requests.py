"""Tests that changes to a request do not outlive their attempt."""

import unittest

from scrapy import Request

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
