"""Shares the places in Scrapy's downloader among sites.

A download slot, which is usually a host, gets only as many requests as Scrapy sends at a time. Further ones would wait
in the slot's queue, where each would hold a tunnel, and no pause could stop them. They wait here instead.

A request that waits here still takes one of the CONCURRENT_REQUESTS places. If its site is slow, such requests soon
take them all, and every other site gets a request only when the slow one does. So a slow slot's further requests are
parked in a backlog, and return one at a time as its downloads end.

A slot is slow if its latest download took SLOW_AFTER, or if a request has since waited that long for a place. The cause
does not matter: it may be a rate at the gateway, DOWNLOAD_DELAY, or the site itself. The request with the highest
priority returns first, and requests of equal priority return in the order in which they were parked.

Parking moves a site's whole queue into memory, and each request passes the scheduler twice. A fast slot is spared that,
and so is a crawl of one site, which would gain nothing. So parking begins once requests for a second site have been
scheduled, or at once if start_urls names two hosts.

A place is reserved for each request that returns from a backlog. The request passes the scheduler and the earlier
middlewares again, and may not get as far as this one. If its reservation stayed, the slot would in time run out of
places and stop. So a reservation ends in any of these cases:

- The request reaches this middleware's process_request.
- An earlier middleware fails or answers the request, and Scrapy calls our process_exception or process_response.
- The spider is idle, or RESERVE_FOR has passed. This covers a request of which Scrapy tells us nothing, such as one
  that a middleware has replaced or a signal handler has dropped.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from time import monotonic
from urllib.parse import urlsplit

from scrapy import Request, Spider, signals
from scrapy.crawler import Crawler
from scrapy.utils.defer import maybe_deferred_to_future
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall

from ._gateway import logger
from ._parking import Parking
from ._requests import host_of, put_first, restore_priority
from ._settings import has_own_queue

# In seconds.
SLOW_AFTER = 0.5
CHECK_INTERVAL = 0.1
RESERVE_FOR = 60  # long, because a request also waits in the scheduler while other sites take every place

_RESERVATION = "_egressfleet_reservation"  # a key of Request.meta; it has the slot's name and a serial number


@dataclass
class _Slot:
    downloads: dict[Request, float] = field(default_factory=dict)  # with the time at which each began
    waiters: list[Deferred[None]] = field(default_factory=list)
    waiting: int = 0  # unlike waiters, it includes those that have been woken and have not run yet
    reservations: dict[int, float] = field(default_factory=dict)  # by serial number, with the time at which each began
    is_slow: bool = False  # the latest download took SLOW_AFTER, or a request has since waited that long for a place

    def places_taken(self) -> int:
        return len(self.downloads) + self.waiting + len(self.reservations)


def slot_of(request: Request) -> str:
    slot: str | None = request.meta.get("download_slot")
    return host_of(request) if slot is None else slot


class Slots:
    def __init__(
        self, crawler: Crawler, parking: Parking, max_places: Callable[[str], int] = lambda name: sys.maxsize
    ) -> None:
        """max_places can lower a slot's concurrency for a while."""
        settings = crawler.settings
        self._crawler = crawler
        self._parking = parking
        self._max_places = max_places
        self._serial_numbers = count()
        self._slots: dict[str, _Slot] = {}
        self._downloads = 0  # of all slots
        self._downloading_slots = 0
        self._slot_settings = settings.getdict("DOWNLOAD_SLOTS")
        self._concurrency = settings.getint("CONCURRENT_REQUESTS_PER_DOMAIN")
        if settings.getpriority("CONCURRENT_REQUESTS_PER_IP"):  # reading its default gives a deprecation warning
            self._concurrency = settings.getint("CONCURRENT_REQUESTS_PER_IP") or self._concurrency
        self._all_places: int = settings.getint("CONCURRENT_REQUESTS")
        self._has_own_queue = has_own_queue(settings)
        self._first_slot: str | None = None
        self._has_several_sites = False
        self._timer = LoopingCall(self.check_all)
        crawler.signals.connect(self._spider_opened, signals.spider_opened)
        crawler.signals.connect(self._note_site, signals.request_scheduled)
        crawler.signals.connect(self._spider_idle, signals.spider_idle)
        crawler.signals.connect(self._spider_closed, signals.spider_closed)

    def request_arrived(self, request: Request) -> None:
        self._note_site(request)  # a request from an earlier run's JOBDIR was not scheduled in this one
        self._end_reservation(request)

    def request_ended(self, request: Request) -> None:
        """Passes on the place of a request that an earlier middleware has failed or answered on its way back."""
        name = self._end_reservation(request)
        if name is not None:
            self.fill(name)

    def has_place(self, request: Request, *, scheduled: bool) -> bool:
        name = slot_of(request)
        if name not in self._slots:
            return True
        limit = self._share_of(name) if self._may_park(scheduled) else self._concurrency_of(name)
        return len(self._slots[name].downloads) < limit

    async def wait_or_park(self, request: Request, since: float, *, scheduled: bool) -> None:
        """Parks a request that has had no place since that time, or returns when it should look for one again."""
        name = slot_of(request)
        slot = self._slots[name]
        if monotonic() - since >= SLOW_AFTER:
            slot.is_slow = True
        if slot.is_slow and self._may_park(scheduled):
            self._parking.park_in_backlog(request, name)
        waiter: Deferred[None] = Deferred()
        slot.waiters.append(waiter)
        slot.waiting += 1
        try:
            await maybe_deferred_to_future(waiter)
        finally:
            slot.waiting -= 1

    def download_started(self, request: Request, name: str) -> None:
        slot = self._slots.setdefault(name, _Slot())
        if not slot.downloads:
            self._downloading_slots += 1
        self._downloads += 1
        slot.downloads[request] = monotonic()

    def download_ended(self, request: Request, name: str) -> None:
        slot = self._slots[name]
        began = slot.downloads.pop(request)
        slot.is_slow = monotonic() - began >= SLOW_AFTER
        self._downloads -= 1
        if not slot.downloads:
            self._downloading_slots -= 1
        self.fill(name)

    def fill(self, name: str) -> None:
        """Offers a slot's free places to the requests that wait, and then to its backlog."""
        slot = self._slots.get(name)
        if slot is None:
            return
        # All are woken, because the first may not take the place: the cache may answer it, or its host be paused.
        waiters = slot.waiters
        slot.waiters = []
        for waiter in waiters:
            waiter.callback(None)
        while name in self._parking.slots_with_backlog() and slot.places_taken() < self._share_of(name):
            self._return_next(name)

    def _return_next(self, name: str) -> None:
        """Reserves a place for the most urgent request of a slot's backlog, and schedules it."""
        request = self._parking.take_next(name)
        number = next(self._serial_numbers)
        self._slots[name].reservations[number] = monotonic()
        request.meta[_RESERVATION] = (name, number)  # another middleware may move the request to a different slot
        put_first(request)  # or its place would stay empty while the scheduler works through other sites' requests
        self._crawler.engine.crawl(request)

    def _end_reservation(self, request: Request) -> str | None:
        """Undoes _return_next. It returns the slot's name, or None if request has not come from a backlog."""
        restore_priority(request)
        if _RESERVATION not in request.meta:
            return None
        reservation: tuple[str, int] = request.meta.pop(_RESERVATION)
        name, number = reservation
        if name in self._slots:
            self._slots[name].reservations.pop(number, None)
        return name

    def _expire_reservations(self, name: str) -> None:
        reservations = self._slots[name].reservations
        for number, began in list(reservations.items()):
            if monotonic() - began >= RESERVE_FOR:
                logger.debug("A request for %s did not return within %d seconds; freeing its place", name, RESERVE_FOR)
                del reservations[number]

    def _may_park(self, scheduled: bool) -> bool:
        return scheduled and self._has_several_sites and self._has_own_queue and self._parking.has_room()

    def _concurrency_of(self, name: str) -> int:
        concurrency: int = self._slot_settings.get(name, {}).get("concurrency", self._concurrency)
        return min(concurrency, self._max_places(name))

    def _share_of(self, name: str) -> int:
        """Returns how many downloads a slot may have.

        With Scrapy's defaults, the downloads of two slow sites would take every place, and Scrapy would not even look
        at a third site's requests. So an eighth of the places stays free. A slot may have an equal share of the rest,
        and whatever the others do not use. Fast slots are no exception: a site that hangs looks fast until too late.
        """
        is_unlimited = self._all_places == 0
        if is_unlimited:
            return self._concurrency_of(name)
        shared = self._all_places - max(self._all_places // 8, 1)
        own = len(self._slots[name].downloads)
        sharers = self._downloading_slots if own > 0 else self._downloading_slots + 1
        left_by_others = shared - (self._downloads - own)
        share = max(shared // sharers, left_by_others, 1)
        return min(share, self._concurrency_of(name))

    def check_all(self) -> None:
        """Ends old reservations, lets requests notice that they have waited for too long, and forgets unused slots."""
        for name, slot in list(self._slots.items()):
            self._expire_reservations(name)
            self.fill(name)
            if slot.places_taken() == 0:
                del self._slots[name]

    def _note_site(self, request: Request) -> None:
        if self._first_slot is None:
            self._first_slot = slot_of(request)
        elif slot_of(request) != self._first_slot:
            self._has_several_sites = True

    def _spider_opened(self, spider: Spider) -> None:
        self._timer.start(CHECK_INTERVAL, now=False)
        self._concurrency = getattr(spider, "max_concurrent_requests", self._concurrency)  # as in Scrapy's downloader
        # Before 2.13, Scrapy schedules a start URL only when it has a free place, so it may not reach the second site.
        urls = getattr(spider, "start_urls", None)
        if isinstance(urls, (list, tuple)):  # reading a generator would use it up
            hosts = {urlsplit(url).hostname for url in urls if isinstance(url, str)}
            if len(hosts) > 1:
                self._has_several_sites = True

    def _spider_idle(self) -> None:
        """The scheduler is empty, so a request that has not returned was dropped or replaced."""
        for slot in self._slots.values():
            slot.reservations.clear()

    def _spider_closed(self) -> None:
        if self._timer.running:
            self._timer.stop()
