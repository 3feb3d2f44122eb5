"""Keeps DOWNLOAD_DELAY and AutoThrottle for the site, and away from the saved answers of "egressfleet run --resume".

Nothing shows whether an answer is saved until it has arrived, so any request may reach the site. But a request that was
answered from disk has waited for a turn and has not used it, and the next request may have that turn. Two requests that
reach the site are then still at least one delay apart.

Scrapy has no public way to hand a turn back to a download slot. A new slot, however, sends its first request at once.
So after a saved answer, the site's requests move to a new slot, and stay there until the next saved answer. Scrapy
deletes an unused slot within two minutes, and AutoThrottle begins each new one at AUTOTHROTTLE_START_DELAY.

Requests that are queued in the old slot cannot move, and two slots at once would double the rate. So a site moves only
while it has no download, and after a saved answer it gets one download at a time. It gains places again with each
further answer of its own. If it got them all back at once, one missing page among saved ones would fill the slot's
queue, and every request there would wait for the delay.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable
from dataclasses import dataclass, field
from itertools import count
from weakref import WeakKeyDictionary

from scrapy import Request, signals
from scrapy.crawler import Crawler
from scrapy.http import Headers
from scrapy.utils.defer import maybe_deferred_to_future
from twisted.internet.defer import Deferred

from ._headers import is_from_disk, proxy_status
from ._slots import slot_of

MAX_SITES = 10_000  # without a download; one that has been forgotten returns to its own slot

# Keys of Request.meta.
_SLOT = "download_slot"
_LATENCY = "download_latency"


class LatencyHider:
    """Keeps the latency of a saved answer from AutoThrottle, which would conclude that the site is fast.

    AutoThrottle reads it in the signal response_downloaded, before any middleware, and skips a response that has none.
    Its own switch, autothrottle_dont_adjust_delay, needs Scrapy 2.12.
    """

    def __init__(self, crawler: Crawler) -> None:
        self._latencies: WeakKeyDictionary[Request, float] = WeakKeyDictionary()
        if crawler.settings.getbool("AUTOTHROTTLE_ENABLED"):
            crawler.signals.connect(self._hide, signals.headers_received)
            crawler.signals.connect(self._restore, signals.request_left_downloader)

    def _hide(self, request: Request, headers: Headers) -> None:
        if is_from_disk(proxy_status(headers)) and _LATENCY in request.meta:
            self._latencies[request] = request.meta.pop(_LATENCY)

    def _restore(self, request: Request) -> None:
        if request in self._latencies:
            request.meta[_LATENCY] = self._latencies.pop(request)


@dataclass
class _Site:
    """The requests that the project has given one download slot."""

    own_slot: str
    new_slot: str | None = None  # that they have moved to
    downloads: list[Request] = field(default_factory=list)
    waiters: list[Deferred[None]] = field(default_factory=list)
    latest: Request | None = None  # the download that has begun last, until it ends
    has_free_turn: bool = False
    live_answers: int | None = None  # since the latest saved one; None if there has been none

    def places(self) -> int:
        return sys.maxsize if self.live_answers is None else max(self.live_answers, 1)

    def is_full(self) -> bool:
        return len(self.downloads) >= self.places()


class Turns:
    """Passes the turn of a saved answer on to the site's next request."""

    def __init__(self, crawler: Crawler) -> None:
        self._settings = crawler.settings
        self._crawler = crawler
        self._configured_slots = crawler.settings.getdict("DOWNLOAD_SLOTS")
        self._serial_numbers = count()
        self._sites: dict[str, _Site] = {}  # those with a download, and those in _resting
        self._resting: dict[str, None] = {}  # sites with a saved answer and no download; the longest at rest is first
        self._site_of: WeakKeyDictionary[Request, _Site] = WeakKeyDictionary()
        self._from_disk: set[Request] = set()
        crawler.signals.connect(self._request_left_downloader, signals.request_left_downloader)

    def enter(self, request: Request) -> Awaitable[None] | None:
        """Gives request its slot, and returns what to wait for first, if anything. The downloader must come next."""
        name = slot_of(request)
        if not self._has_common_delay(name):
            return None
        site = self._sites.setdefault(name, _Site(name))
        if site.is_full():
            waiter: Deferred[None] = Deferred()
            site.waiters.append(waiter)
            waiter.addCallback(lambda _: self._begin_download(request, site))
            waiting: Awaitable[None] = maybe_deferred_to_future(waiter)
            return waiting
        self._begin_download(request, site)
        return None

    def places_of(self, name: str) -> int:
        """Returns how many downloads a slot may have, without a request having to wait in enter."""
        site = self._sites.get(name)
        if site is None:
            return sys.maxsize
        return 0 if site.waiters else site.places()

    def own_slot_of(self, request: Request) -> str:
        """Returns the slot in which the project expects a request that is in the downloader."""
        site = self._site_of.get(request)
        return slot_of(request) if site is None or site.new_slot is None else site.own_slot

    def note_saved_answer(self, request: Request) -> None:
        self._from_disk.add(request)

    def _has_common_delay(self, name: str) -> bool:
        """Reports whether a slot has a delay, and a new slot would have the same."""
        if name in self._configured_slots:
            return False
        delay = getattr(self._crawler.spider, "download_delay", self._settings.getfloat("DOWNLOAD_DELAY"))
        return bool(delay or self._settings.getbool("AUTOTHROTTLE_ENABLED"))

    def _begin_download(self, request: Request, site: _Site) -> None:
        if site.has_free_turn:
            site.new_slot = f"{site.own_slot} #{next(self._serial_numbers)}"
            site.has_free_turn = False
        if site.new_slot is not None:
            request.meta[_SLOT] = site.new_slot
        site.downloads.append(request)
        site.latest = request
        self._site_of[request] = site
        self._resting.pop(site.own_slot, None)

    def _request_left_downloader(self, request: Request) -> None:
        """Scrapy sends this signal before a retry, a redirect, JOBDIR or the spider can get the request's meta."""
        is_saved = request in self._from_disk
        self._from_disk.discard(request)
        site = self._site_of.get(request)
        if site is None or request not in site.downloads:
            return
        site.downloads.remove(request)
        if site.new_slot is not None:
            request.meta[_SLOT] = site.own_slot

        # If another download has begun after this one, the slot's latest turn was that one's.
        site.has_free_turn = is_saved and request is site.latest and not site.downloads
        if request is site.latest:
            site.latest = None
        if is_saved:
            site.live_answers = 0
        elif site.live_answers is not None:
            site.live_answers += 1

        while site.waiters and not site.is_full():
            site.waiters.pop(0).callback(None)
        if not site.downloads:
            self._rest(site)

    def _rest(self, site: _Site) -> None:
        if site.live_answers is None:
            del self._sites[site.own_slot]
            return
        self._resting[site.own_slot] = None
        if len(self._resting) > MAX_SITES:
            oldest = next(iter(self._resting))
            del self._resting[oldest]
            del self._sites[oldest]
