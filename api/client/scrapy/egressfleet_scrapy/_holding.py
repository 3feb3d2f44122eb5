"""The part of the middleware that "egressfleet run" gives to a project which has not asked for it.

It mainly holds requests back. A request goes to the gateway as it would without it, through Scrapy's own proxy
middleware, and nothing is reported. It holds back:

- the further requests of a slow site, so that they do not take the places of other sites (_slots);
- a request that the gateway has answered with its own 429, for the time in Retry-After, and in a pause also that host's
  other requests. The site has not seen the request, so it uses no retry;
- the retry of a page for which the site has sent a Retry-After. If it came sooner, the gateway would conclude that the
  crawler ignores that header, and would keep the requests itself until they timed out.

The last two need a site that is worth waiting for (_patience). Otherwise the 429 goes to Scrapy's retries.

It also keeps the gateway from costing a page in two other ways. The gateway's errors stay out of Scrapy's cache, which
would give them to every retry and every later crawl. And a download's timeout gains the longest wait in the gateway's
queue, because the project has chosen that timeout for the site alone.

Under --resume, it lets saved answers pass without the project's delay (_resume).

The project's own middlewares must not notice any of this, which takes four places among them:

- HoldBack comes before all. A middleware that counts or signs requests, or drops those that it has seen, therefore
  does not see a request until that may go.
- HideParked comes after all, and so gets each exception first. A middleware that retries after any exception would
  otherwise send a second copy of a parked request.
- SkipDelay comes after all too, because only the downloader may see the slot that it gives to a request.
- Resend is next to RetryMiddleware, so that the others see what they would see of a retry. For the same reason the
  gateway is not asked to fail on a pause, which would return requests that it can serve after a wait.

Nor may Scrapy take the spider for idle while requests are parked. A project may close the spider on that signal, or
begin a step that needs all the earlier pages. So one of the paused requests always waits in HoldBack, or is on its way
there from the scheduler.
"""

from __future__ import annotations

from collections.abc import Awaitable
from dataclasses import dataclass
from time import monotonic
from weakref import WeakKeyDictionary

from scrapy import Request, Spider, signals
from scrapy.crawler import Crawler
from scrapy.exceptions import NotConfigured
from scrapy.http import Response

from ._admission import POLL_INTERVAL, RESCHEDULE_AFTER
from ._gateway import Gateway
from ._headers import (
    MAX_PAUSE,
    is_from_disk,
    is_gateway_error,
    is_pause,
    pause_statuses,
    proxy_status,
    requested_wait,
    retry_after,
    rule_of,
)
from ._parking import Parked, Parking
from ._patience import Patience
from ._pauses import Pauses
from ._reactor import sleep
from ._requests import host_of, mark_scheduled, rescheduled, switch_on, take_scheduled_mark, undo_changes
from ._resume import LatencyHider, Turns
from ._robots import is_robots_file
from ._settings import has_default_downloader, has_default_scheduler, has_gateway_middleware
from ._slots import Slots, slot_of

# The default of gateway.siteWait, in seconds. After that long in its queue, the gateway answers 429. Scrapy's timer
# cannot be moved once it runs, so a download gets all of this time, however long it waits in fact.
QUEUE_WAIT = 120

# Keys of Request.meta.
_RESEND = "_egressfleet_resend"
_TIMEOUT = "download_timeout"


@dataclass
class _Download:
    slot: str
    began: float
    own_timeout: float | None  # without QUEUE_WAIT


# HoldBack and SkipDelay share this. Before Scrapy 2.12, one middleware cannot find another.
_turns: dict[Crawler, Turns] = {}


def _turns_of(crawler: Crawler) -> Turns:
    if crawler not in _turns:
        _turns[crawler] = Turns(crawler)
    return _turns[crawler]


class _Middleware:
    """Stays out of a crawl in which holding back is not known to be safe, or is done already."""

    def __init__(self, crawler: Crawler) -> None:
        settings = crawler.settings
        has_defaults = has_default_scheduler(settings) and has_default_downloader(settings)
        if not has_defaults or has_gateway_middleware(settings):
            raise NotConfigured
        try:
            self._gateway = Gateway(None)
        except ValueError:  # the command has removed or changed the variables of "egressfleet run"
            raise NotConfigured from None

    @classmethod
    def from_crawler(cls, crawler: Crawler) -> _Middleware:
        return cls(crawler)


class HoldBack(_Middleware):
    def __init__(self, crawler: Crawler) -> None:
        super().__init__(crawler)
        self._patience = Patience()
        self._pauses = Pauses()  # of hosts, and of single URLs
        self._parking = Parking(crawler, self._pauses)
        self._turns = _turns_of(crawler)  # first, so that it knows of a download's end before a place is filled
        self._slots = Slots(crawler, self._parking, self._turns.places_of)
        self._latency_hider = LatencyHider(crawler)
        self._waiting = 0  # requests in _wait_out_pause
        self._may_hold: WeakKeyDictionary[Request, bool] = WeakKeyDictionary()
        self._downloads: dict[Request, _Download] = {}
        crawler.signals.connect(mark_scheduled, signals.request_scheduled)
        crawler.signals.connect(self._request_reached_downloader, signals.request_reached_downloader)
        crawler.signals.connect(self._response_downloaded, signals.response_downloaded)
        crawler.signals.connect(self._request_left_downloader, signals.request_left_downloader)

    async def process_request(self, request: Request, spider: Spider | None = None) -> Request | None:
        undo_changes(request)
        self._slots.request_arrived(request)

        # The sender of a request that bypasses the scheduler awaits this very download. And a held request returns as
        # a copy, which a project's own subclass of Request may not survive.
        scheduled = take_scheduled_mark(request)
        can_be_copied = type(request).__module__.startswith("scrapy.")
        has_own_proxy = request.meta.get("proxy", self._gateway.url) != self._gateway.url
        may_hold = scheduled and can_be_copied and not has_own_proxy
        self._may_hold[request] = may_hold
        if not may_hold:
            return None

        since = monotonic()
        while True:
            is_over = await self._wait_out_pause(request)
            if not is_over:
                return rescheduled(request)
            if self._waiting == 0:
                self._parking.release_one()  # it will wait here, and so keep the spider from being idle
            if self._slots.has_place(request, scheduled=True):
                return None
            await self._slots.wait_or_park(request, since, scheduled=True)

    async def _wait_out_pause(self, request: Request) -> bool:
        """Returns True once request is not paused, or False if it must return to the scheduler. It may raise Parked."""
        since = monotonic()
        self._waiting += 1
        try:
            for key in (host_of(request), request.url):
                while self._pauses.is_paused(key):
                    if self._waiting > 1 and self._parking.has_room():
                        self._parking.park(request, key)
                    if monotonic() - since >= RESCHEDULE_AFTER:
                        return False
                    await sleep(POLL_INTERVAL)
            return True
        finally:
            self._waiting -= 1

    def _request_reached_downloader(self, request: Request) -> None:
        uses_gateway = request.meta.get("proxy") == self._gateway.url
        if not uses_gateway or request in self._downloads:  # a spider may yield one object twice
            return
        download = _Download(self._turns.own_slot_of(request), monotonic(), request.meta.get(_TIMEOUT))
        self._downloads[request] = download
        if download.own_timeout:
            request.meta[_TIMEOUT] = download.own_timeout + QUEUE_WAIT
        self._slots.download_started(request, download.slot)

    def _response_downloaded(self, request: Request, response: Response) -> None:
        """Scrapy sends this signal before its cache stores a response, and not for one that comes from the cache."""
        download = self._downloads.get(request)
        if download is None or not self._gateway.reads(request):
            return
        status = proxy_status(response.headers)
        if is_from_disk(status):  # which does not show that the site still serves this crawl
            self._turns.note_saved_answer(request)
            return
        if not is_gateway_error(status):
            self._site_answered(request, response, download)
            return

        switch_on(request, "dont_cache")
        request.meta.pop("cached_response", None)  # with dont_cache, the cache would leave its stale page here
        if response.status == 429 and not rule_of(status):
            self._gateway_deferred(request, response)

    def _site_answered(self, request: Request, response: Response, download: _Download) -> None:
        host = host_of(request)
        if is_robots_file(request):  # many sites serve it even to a crawler that they block
            return
        if response.status in (429, 503, *pause_statuses(proxy_status(response.headers))):
            seconds = requested_wait(response.headers)
            if seconds > MAX_PAUSE:
                self._patience.note_dismissal(host)
            elif seconds > 0 and self._patience.allows_wait(host, seconds):
                # Not the whole host, because the site's rule may pause only this exit.
                self._pauses.pause(request.url, seconds)
        elif response.status < 300 or response.status == 304:  # such a site often still sends redirects and 404
            self._patience.note_page(host, download.began)

    def _gateway_deferred(self, request: Request, response: Response) -> None:
        host = host_of(request)
        seconds = max(retry_after(response.headers), 1)
        if not self._may_hold.get(request) or not self._patience.allows_wait(host, seconds):
            return
        # Pausing the host moves its whole queue into memory, which is too much for a turn that did not come in time.
        site_is_paused = is_pause(proxy_status(response.headers))
        self._pauses.pause(host if site_is_paused else request.url, seconds)
        switch_on(request, _RESEND)

    def _request_left_downloader(self, request: Request) -> None:
        """Scrapy sends this signal before a retry, a redirect or the spider can copy the request's meta."""
        download = self._downloads.pop(request, None)
        if download is None:
            return
        if download.own_timeout:
            request.meta[_TIMEOUT] = download.own_timeout
        self._slots.download_ended(request, download.slot)

    def process_response(self, request: Request, response: Response, spider: Spider | None = None) -> Response:
        self._slots.fill(slot_of(request))  # the cache or another middleware may have answered, and left a place free
        return response

    def process_exception(self, request: Request, exception: Exception, spider: Spider | None = None) -> None:
        self._slots.fill(slot_of(request))


class Resend(_Middleware):
    def process_response(
        self, request: Request, response: Response, spider: Spider | None = None
    ) -> Request | Response:
        if _RESEND not in request.meta:
            return response
        undo_changes(request)
        return rescheduled(request)


class SkipDelay(_Middleware):
    def __init__(self, crawler: Crawler) -> None:
        super().__init__(crawler)
        self._turns = _turns_of(crawler)

    def process_request(self, request: Request, spider: Spider | None = None) -> Awaitable[None] | None:
        return self._turns.enter(request)


class HideParked(_Middleware):
    def process_exception(self, request: Request, exception: Exception, spider: Spider | None = None) -> None:
        if isinstance(exception, Parked):
            raise exception  # Scrapy then calls no further middleware
