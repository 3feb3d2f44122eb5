"""Tests of how slow sites share Scrapy's downloader."""

import unittest
from unittest.mock import Mock, patch

from scrapy import Request, signals
from scrapy.exceptions import DontCloseSpider
from scrapy.settings import Settings
from scrapy.signalmanager import SignalManager

from egressfleet_scrapy._parking import Parked, Parking
from egressfleet_scrapy._pauses import Pauses
from egressfleet_scrapy._requests import undo_changes
from egressfleet_scrapy._slots import RESERVE_FOR, SLOW_AFTER, Slots, slot_of


class SharedScheduler:
    pass


class Crawl:
    """Plays Scrapy's part, with its default settings and a clock that stands still."""

    def __init__(self, test: unittest.TestCase, settings: Settings | None = None) -> None:
        clock = patch("egressfleet_scrapy._slots.monotonic", return_value=0.0)
        self.clock = clock.start()
        test.addCleanup(clock.stop)
        self.scheduled: list[Request] = []
        self.downloads: list[Request] = []
        self.signals = SignalManager(self)
        crawler = Mock(settings=settings or Settings(), signals=self.signals)
        crawler.engine.crawl = self.scheduled.append
        self.slots = Slots(crawler, Parking(crawler, Pauses()))

    def send(self, request: Request) -> str:
        self.slots.request_arrived(request)
        if self.slots.has_place(request, scheduled=True):
            self.slots.download_started(request, slot_of(request))
            self.downloads.append(request)
            return "sent"
        waiting = self.slots.wait_or_park(request, self.clock(), scheduled=True)
        with patch("egressfleet_scrapy._slots.maybe_deferred_to_future", side_effect=lambda waiter: waiter):
            try:
                waiting.send(None)
            except Parked:
                return "parked"
        waiting.close()
        return "waits"

    def finish(self, host: str, seconds: float) -> None:
        """Lets time pass, and ends host's oldest download."""
        self.clock.return_value += seconds
        request = next(request for request in self.downloads if slot_of(request) == host)
        self.downloads.remove(request)
        self.slots.download_ended(request, host)

    def stays_open_when_idle(self) -> bool:
        """Announces that the scheduler is empty, and reports whether anything keeps the spider from closing."""
        results = self.signals.send_catch_log(signals.spider_idle, dont_log=DontCloseSpider)
        return any(result is not None and result.check(DontCloseSpider) for _, result in results)

    def fill(self, host: str, seconds: float) -> str:
        """Has host answer once in that time, and returns what becomes of the first request that finds no place."""
        self.send(Request(f"http://{host}/"))
        self.finish(host, seconds)
        while (outcome := self.send(Request(f"http://{host}/"))) == "sent":
            pass
        return outcome


class SlotsTest(unittest.TestCase):
    def test_parks_nothing_in_a_crawl_of_one_site(self) -> None:
        self.assertEqual(Crawl(self).fill("a", SLOW_AFTER), "waits")

    def test_parks_only_the_requests_of_a_slow_site(self) -> None:
        crawl = Crawl(self)
        self.assertEqual(crawl.fill("fast", 0), "waits")
        self.assertEqual(crawl.fill("slow", SLOW_AFTER), "parked")

    def test_takes_no_backlog_from_a_scheduler_that_may_be_shared(self) -> None:
        crawl = Crawl(self, Settings({"SCHEDULER": SharedScheduler}))
        crawl.fill("fast", 0)
        self.assertEqual(crawl.fill("slow", SLOW_AFTER), "waits")

    def test_returns_the_most_urgent_request_for_each_download_that_ends(self) -> None:
        crawl = Crawl(self)
        crawl.send(Request("http://other/"))
        crawl.fill("slow", SLOW_AFTER)
        crawl.send(Request("http://slow/later", priority=-1))
        crawl.send(Request("http://slow/urgent", priority=5))
        for url, priority in (("http://slow/urgent", 5), ("http://slow/", 0), ("http://slow/later", -1)):
            crawl.finish("slow", SLOW_AFTER)
            (request,) = crawl.scheduled
            self.assertGreater(request.priority, 1_000_000, "it must overtake the other sites' requests")
            self.assertEqual(crawl.send(crawl.scheduled.pop()), "sent")
            self.assertEqual((request.url, request.priority), (url, priority))

    def test_two_sites_that_hang_leave_places_for_others(self) -> None:
        crawl = Crawl(self)
        for host in 8 * ["a", "b"]:
            crawl.send(Request(f"http://{host}/"))
        self.assertEqual([slot_of(request) for request in crawl.downloads], 7 * ["a", "b"])

    def test_gives_a_site_the_places_that_others_do_not_use(self) -> None:
        crawl = Crawl(self)
        for host in ["a", "b", "c", *(9 * ["big"])]:
            crawl.send(Request(f"http://{host}/"))
        self.assertEqual(len(crawl.downloads), 3 + 8)

    def test_keeps_the_spider_open_until_the_backlog_is_empty(self) -> None:
        crawl = Crawl(self)
        crawl.send(Request("http://other/"))
        crawl.fill("slow", SLOW_AFTER)
        self.assertTrue(crawl.stays_open_when_idle())
        crawl.finish("slow", SLOW_AFTER)
        self.assertFalse(crawl.stays_open_when_idle())


class ReservationTest(unittest.TestCase):
    """Each test starts with the request /1 on its way back to a slot of one place, and with /2 and /3 parked."""

    def setUp(self) -> None:
        self.crawl = Crawl(self, Settings({"CONCURRENT_REQUESTS_PER_DOMAIN": 1}))
        self.crawl.send(Request("http://other/"))
        self.crawl.send(Request("http://slow/"))
        self.crawl.finish("slow", SLOW_AFTER)
        for page in range(4):
            self.crawl.send(Request(f"http://slow/{page}", priority=7))
        self.crawl.finish("slow", SLOW_AFTER)
        self.returning = self.crawl.scheduled.pop()

    def scheduled_after(self, seconds: float) -> list[str]:
        self.crawl.clock.return_value += seconds
        self.crawl.slots.check_all()
        return [request.url for request in self.crawl.scheduled]

    def test_ends_when_another_middleware_fails_or_answers_the_request(self) -> None:
        self.crawl.slots.request_ended(self.returning)
        self.assertEqual([request.url for request in self.crawl.scheduled], ["http://slow/2"])
        self.assertEqual(self.returning.priority, 7)

    def test_ends_when_the_request_returns_for_a_different_slot(self) -> None:
        self.crawl.send(self.returning.replace(url="http://mirror/1"))
        self.assertEqual(self.scheduled_after(0), ["http://slow/2"])

    def test_ends_when_the_spider_is_idle(self) -> None:
        self.crawl.stays_open_when_idle()
        self.assertEqual(self.scheduled_after(0), ["http://slow/2"])

    def test_expires(self) -> None:
        self.assertEqual(self.scheduled_after(RESERVE_FOR - 1), [])
        self.assertEqual(self.scheduled_after(1), ["http://slow/2"])

    def test_late_request_does_not_end_the_next_reservation(self) -> None:
        self.scheduled_after(RESERVE_FOR)
        self.crawl.slots.request_ended(self.returning)
        self.assertEqual(self.scheduled_after(0), ["http://slow/2"])

    def test_leaves_nothing_in_the_meta_that_a_spider_may_copy(self) -> None:
        self.crawl.send(self.returning)
        undo_changes(self.returning)
        self.assertEqual(self.returning.meta, {})

    def test_returning_request_is_sent_after_resuming_from_jobdir(self) -> None:
        resumed = Crawl(self)
        self.assertEqual(resumed.send(self.returning), "sent")
        self.assertEqual(self.returning.priority, 7)


class SeveralReservationsTest(unittest.TestCase):
    def test_each_expires_at_its_own_time(self) -> None:
        crawl = Crawl(self, Settings({"CONCURRENT_REQUESTS_PER_DOMAIN": 2}))
        crawl.send(Request("http://other/"))
        crawl.fill("slow", SLOW_AFTER)
        for page in range(4):
            crawl.send(Request(f"http://slow/{page}"))
        crawl.finish("slow", SLOW_AFTER)
        crawl.finish("slow", RESERVE_FOR / 2)
        self.assertEqual(len(crawl.scheduled), 2)

        for expected in (["http://slow/1"], ["http://slow/2"]):
            crawl.scheduled.clear()  # dropped
            crawl.clock.return_value += RESERVE_FOR / 2
            crawl.slots.check_all()
            self.assertEqual([request.url for request in crawl.scheduled], expected)
