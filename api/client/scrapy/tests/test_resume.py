"""Tests of the answers that "egressfleet run --resume" gives from disk."""

import asyncio
import os
import unittest
from unittest.mock import Mock, patch

from scrapy import Request, signals
from scrapy.http import Headers, Response
from scrapy.settings import Settings
from scrapy.signalmanager import SignalManager

from egressfleet_scrapy._feedback import REFUSALS
from egressfleet_scrapy._holding import HoldBack, Resend
from egressfleet_scrapy._middleware import GatewayMiddleware, _Attempt
from egressfleet_scrapy._requests import mark_scheduled
from egressfleet_scrapy._resume import LatencyHider, Turns
from egressfleet_scrapy._slots import slot_of

GATEWAY = "http://127.0.0.1:1"
SITE = "shop.test"
FROM_DISK = "egressfleet; resumed"
FROM_SITE = 'egressfleet; next-hop="a"'


def new_crawler(**settings: object) -> Mock:
    crawler = Mock(settings=Settings(settings), spider=None)
    crawler.signals = SignalManager(crawler)
    return crawler


class Downloader:
    """Plays Scrapy's part."""

    def __init__(self, test: unittest.TestCase, **settings: object) -> None:
        no_reactor = patch("egressfleet_scrapy._resume.maybe_deferred_to_future", side_effect=lambda waiter: waiter)
        no_reactor.start()
        test.addCleanup(no_reactor.stop)
        self.crawler = new_crawler(**settings)
        self.turns = Turns(self.crawler)

    def begin(self, host: str = SITE) -> Request:
        request = Request(f"https://{host}/")
        request.meta["waited"] = self.turns.enter(request) is not None
        return request

    def end(self, request: Request, status: str) -> None:
        if status == FROM_DISK:
            self.turns.note_saved_answer(request)
        self.crawler.signals.send_catch_log(signals.request_left_downloader, request=request)

    def fetch(self, status: str, host: str = SITE) -> str:
        """Returns the slot in which the request was downloaded."""
        request = self.begin(host)
        slot = slot_of(request)
        self.end(request, status)
        return slot


class TurnsTest(unittest.TestCase):
    def test_changes_the_slot_only_after_a_saved_answer(self) -> None:
        downloader = Downloader(self, DOWNLOAD_DELAY=1)
        slots = [downloader.fetch(status) for status in (FROM_SITE, FROM_DISK, FROM_DISK, FROM_SITE, FROM_SITE)]
        self.assertEqual(slots, [SITE, SITE, f"{SITE} #0", f"{SITE} #1", f"{SITE} #1"])

    def test_gives_the_request_its_own_slot_back(self) -> None:
        downloader = Downloader(self, DOWNLOAD_DELAY=1)
        downloader.fetch(FROM_DISK)
        request = downloader.begin()
        self.assertEqual(downloader.turns.own_slot_of(request), SITE)
        downloader.end(request, FROM_SITE)
        self.assertEqual(slot_of(request), SITE)

    def test_keeps_the_slot_if_a_later_request_has_reached_the_site(self) -> None:
        downloader = Downloader(self, DOWNLOAD_DELAY=1)
        long_download = downloader.begin()
        downloader.fetch(FROM_SITE)
        downloader.end(long_download, FROM_DISK)
        self.assertEqual(downloader.fetch(FROM_SITE), SITE)

    def test_lets_one_request_have_a_free_turn(self) -> None:
        downloader = Downloader(self, DOWNLOAD_DELAY=1)
        downloader.fetch(FROM_DISK)
        first = downloader.begin()
        second = downloader.begin()
        self.assertEqual([first.meta["waited"], second.meta["waited"]], [False, True])
        self.assertEqual(downloader.turns.places_of(SITE), 0)

        slot = slot_of(first)
        downloader.end(first, FROM_SITE)
        self.assertEqual(slot_of(second), slot)

    def test_gains_a_place_with_each_further_answer_of_the_site(self) -> None:
        downloader = Downloader(self, DOWNLOAD_DELAY=1)
        places = []
        for status in (FROM_DISK, FROM_SITE, FROM_SITE, FROM_SITE, FROM_DISK):
            downloader.fetch(status)
            places.append(downloader.turns.places_of(SITE))
        self.assertEqual(places, [1, 1, 2, 3, 1])

    def test_leaves_a_slot_without_the_common_delay_alone(self) -> None:
        for downloader in (
            Downloader(self, DOWNLOAD_DELAY=0),
            Downloader(self, DOWNLOAD_DELAY=1, DOWNLOAD_SLOTS={SITE: {"delay": 10}}),
        ):
            downloader.fetch(FROM_DISK)
            self.assertEqual(downloader.fetch(FROM_DISK), SITE)

    def test_forgets_the_site_that_has_rested_longest(self) -> None:
        downloader = Downloader(self, DOWNLOAD_DELAY=1)
        with patch("egressfleet_scrapy._resume.MAX_SITES", 2):
            for host in ("a.test", "b.test", "a.test", "c.test"):
                downloader.fetch(FROM_DISK, host)
        is_known = [downloader.turns.places_of(host) == 1 for host in ("a.test", "b.test", "c.test")]
        self.assertEqual(is_known, [True, False, True])


class LatencyTest(unittest.TestCase):
    def test_hides_only_that_of_a_saved_answer_and_only_in_the_downloader(self) -> None:
        crawler = new_crawler(AUTOTHROTTLE_ENABLED=True)
        self.hider = LatencyHider(crawler)  # signals hold only weak references
        for status, seen_by_throttle in ((FROM_DISK, None), (FROM_SITE, 0.5)):
            request = Request("https://shop.test/", meta={"download_latency": 0.5})
            headers = Headers({"Proxy-Status": status})
            crawler.signals.send_catch_log(signals.headers_received, request=request, headers=headers)
            self.assertEqual(request.meta.get("download_latency"), seen_by_throttle)
            crawler.signals.send_catch_log(signals.request_left_downloader, request=request)
            self.assertEqual(request.meta["download_latency"], 0.5)


@patch.dict(os.environ, {"EGRESSFLEET_RUN": "intercept", "EGRESSFLEET_GATEWAY": GATEWAY})
class SavedAnswerTest(unittest.TestCase):
    def waits_for_pause_after(self, first_status: str) -> bool:
        crawler = new_crawler()
        self.hold_back = HoldBack(crawler)
        pause = 'egressfleet; error=http_request_denied; paused; details="paused"'
        for code, status in ((200, first_status), (429, pause)):
            request = Request("https://shop.test/", meta={"proxy": GATEWAY})
            response = Response(request.url, status=code, headers={"Proxy-Status": status, "Retry-After": "60"})
            mark_scheduled(request)
            asyncio.run(self.hold_back.process_request(request))
            crawler.signals.send_catch_log(signals.request_reached_downloader, request=request)
            crawler.signals.send_catch_log(signals.response_downloaded, request=request, response=response)
            crawler.signals.send_catch_log(signals.request_left_downloader, request=request)
        return isinstance(Resend(crawler).process_response(request, response), Request)

    def test_does_not_make_a_paused_site_worth_waiting_for(self) -> None:
        self.assertTrue(self.waits_for_pause_after(FROM_SITE))
        self.assertFalse(self.waits_for_pause_after(FROM_DISK))

    def replay(self, request: Request, body: bytes) -> Request | Response:
        """Passes a saved answer through the whole middleware, which must not log anything."""
        crawler = new_crawler()
        crawler.spider = Mock(is_ban=lambda response: response.body == b"captcha")
        middleware = GatewayMiddleware(crawler)
        middleware._attempts[request] = _Attempt(skips_cache=False)
        response = Response(request.url, headers={"Proxy-Status": FROM_DISK}, body=body)
        with patch("egressfleet_scrapy._gateway.logger") as logger:
            middleware._response_downloaded(request, response)
        self.assertEqual(logger.mock_calls, [])
        return asyncio.run(middleware.process_response(request, response))

    def test_repeats_a_saved_captcha_without_using_a_retry(self) -> None:
        again = self.replay(Request("https://shop.test/", meta={"retry_times": 2}), b"captcha")
        self.assertIsInstance(again, Request)
        self.assertEqual(again.meta["retry_times"], 2)
        self.assertNotIn(REFUSALS, again.meta)

    def test_delivers_a_saved_page_without_its_earlier_refusals(self) -> None:
        request = Request("https://shop.test/", meta={REFUSALS: {"a": "round"}})
        self.assertIsInstance(self.replay(request, b"page"), Response)
        self.assertNotIn(REFUSALS, request.meta)
