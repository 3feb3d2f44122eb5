"""The downloader middleware."""

from __future__ import annotations

from collections.abc import Awaitable
from dataclasses import dataclass, field
from weakref import WeakKeyDictionary

from scrapy import Request, Spider, exceptions, signals
from scrapy.crawler import Crawler
from scrapy.downloadermiddlewares.retry import get_retry_request
from scrapy.http import Response, TextResponse
from scrapy.utils.defer import maybe_deferred_to_future
from scrapy.utils.httpobj import urlparse_cached
from twisted.internet import error
from twisted.internet.defer import Deferred

from ._admission import Admission
from ._feedback import REFUSALS, Feedback
from ._gateway import SETTING, Gateway
from ._headers import (
    FAIL_ON_PAUSE,
    SIGNED,
    details_of,
    exit_of,
    has_signature,
    is_from_disk,
    is_gateway_error,
    is_gateway_starting,
    is_signed,
    pause_statuses,
    proxy_status,
    rule_of,
)
from ._parking import Parking
from ._pauses import Pauses
from ._relay import Route, Tunnel
from ._requests import (
    host_of,
    is_proxied,
    is_repeated_by_twisted,
    mark_scheduled,
    rescheduled,
    set_proxy,
    switch_on,
    take_scheduled_mark,
    undo_changes,
    unset_proxy,
)
from ._resume import LatencyHider
from ._robots import Robots
from ._settings import allows_retry, bind_address, check_order, check_reactor, is_retried_by_scrapy
from ._slots import Slots, slot_of
from ._tunnels import Tunnels, tunnel_capacity
from ._verdicts import Judge, Verdict

# Keys of Request.meta.
EXIT = "egressfleet_exit"
_REFETCH = "_egressfleet_refetch"

# Scrapy connects only to the gateway, so these mean that it is down and that nothing was sent.
_UNREACHABLE = (
    error.ConnectionRefusedError,
    error.NoRouteError,
    error.DNSLookupError,
    # Scrapy 2.15 and later raise these instead.
    getattr(exceptions, "DownloadConnectionRefusedError", error.ConnectionRefusedError),
    getattr(exceptions, "CannotResolveHostError", error.DNSLookupError),
)
_TIMED_OUT = (error.TimeoutError, getattr(exceptions, "DownloadTimeoutError", error.TimeoutError))


@dataclass
class _Attempt:
    """One pass of a request through the middleware."""

    skips_cache: bool
    slot: str | None = None  # set once the request has reached the downloader
    tunnel: Tunnel | None = None
    status: str = ""  # the gateway's Proxy-Status
    met_pause: bool = False  # the gateway has not sent it, and it goes again after the pause
    verdict: Verdict | None = None
    verdict_error: Exception | None = None  # from is_ban, or from decompression
    reports: list[Deferred[None]] = field(default_factory=list)


class GatewayMiddleware:
    """Sends requests through the gateway in EGRESSFLEET_GATEWAY, and reports bans and rate limits to it.

    Scrapy's cache is nearer to the downloader than this middleware, so it stores a request and its response before
    process_response runs. The downloader's signals come earlier, and no other middleware can skip them. They therefore
    add and remove the login, and judge the response. The hooks below are in the order in which Scrapy calls them.
    """

    def __init__(self, crawler: Crawler) -> None:
        check_order(crawler.settings, type(self))
        check_reactor(crawler.settings)
        self._crawler = crawler
        self._gateway = Gateway(crawler.settings.get(SETTING))
        self._judge = Judge(crawler)
        self._tunnels = Tunnels(self._gateway.address, tunnel_capacity())
        pauses = Pauses()
        self._pauses = pauses
        self._parking = Parking(crawler, pauses)
        self._robots = Robots(crawler, pauses)
        self._slots = Slots(crawler, self._parking)
        self._admission = Admission(self._gateway, pauses, self._parking, self._robots, self._slots)
        self._feedback = Feedback(crawler, self._gateway, pauses, self._tunnels)
        self._latency_hider = LatencyHider(crawler)
        self._attempts: WeakKeyDictionary[Request, _Attempt] = WeakKeyDictionary()
        crawler.signals.connect(mark_scheduled, signals.request_scheduled)
        crawler.signals.connect(self._request_reached_downloader, signals.request_reached_downloader)
        crawler.signals.connect(self._response_downloaded, signals.response_downloaded)
        crawler.signals.connect(self._request_left_downloader, signals.request_left_downloader)
        crawler.signals.connect(self._tunnels.close, signals.spider_closed)

    @classmethod
    def from_crawler(cls, crawler: Crawler) -> GatewayMiddleware:
        return cls(crawler)

    async def process_request(self, request: Request, spider: Spider | None = None) -> Request | None:
        if request in self._attempts:
            # A spider may yield one object twice. Two downloads must not share its meta and headers.
            return rescheduled(request)
        undo_changes(request)
        self._slots.request_arrived(request)
        request.meta.pop(EXIT, None)
        scheduled = take_scheduled_mark(request)
        attempt = _Attempt(skips_cache=_REFETCH in request.meta)
        uses_gateway = self._gateway.carries(request)
        if uses_gateway:
            self._attempts[request] = attempt
        allowed = await self._admission.obey_postponed_robots(request, scheduled=scheduled)
        if not allowed:
            return rescheduled(request)
        if not uses_gateway:
            return None

        self._robots.restore_retries(request)
        admitted = await self._admission.wait(request, scheduled=scheduled)
        if not admitted:
            return rescheduled(request)
        if attempt.skips_cache:
            del request.meta[_REFETCH]
            switch_on(request, "dont_cache")
        # The login follows in a signal, where an exception would not stop the download. The relay then refuses it.
        is_plain = urlparse_cached(request).scheme == "http"
        set_proxy(request, self._gateway.url if is_plain else self._tunnels.relay_url())
        return None

    def _request_reached_downloader(self, request: Request) -> None:
        attempt = self._attempts.get(request)
        if attempt is None or not is_proxied(request):
            self._attempts.pop(request, None)
            return
        attempt.slot = slot_of(request)
        self._admission.download_started(request, attempt.slot)
        refusals = request.meta.get(REFUSALS, {})
        login = self._gateway.login(sticky=not refusals)
        url = urlparse_cached(request)
        if url.scheme == "http":
            set_proxy(request, self._gateway.url, login)
            request.headers["Proxy-Connection"] = FAIL_ON_PAUSE
            return
        # Unless the gateway intercepts an open tunnel, it can only close it, and that would fail a POST.
        fail_on_pause = self._gateway.intercepts or is_repeated_by_twisted(request)
        source = bind_address(self._crawler.settings, request)
        route = Route(host_of(request), url.port or 443, login, source, fail_on_pause)
        # Under "egressfleet run" an intercepted tunnel stays on one exit, so a retry needs a new one there too.
        attempt.tunnel = self._tunnels.lend(route, avoid=refusals if self._gateway.tunnels_stay else ())
        set_proxy(request, self._tunnels.relay_url(), attempt.tunnel.key)

    def _response_downloaded(self, request: Request, response: Response) -> None:
        attempt = self._attempts.get(request)
        if attempt is None:
            return
        undo_changes(request)
        headers = response.headers
        if attempt.tunnel and not self._gateway.intercepts:
            headers = attempt.tunnel.connect_headers  # the site's own Proxy-Status could name any exit
        attempt.status = proxy_status(headers)
        if has_signature(request.headers) and exit_of(attempt.status) and not is_signed(attempt.status):
            attempt.status += SIGNED  # the gateway cannot see that in a tunnel
        self._gateway.note_response(attempt.status)
        request.meta[EXIT] = exit_of(attempt.status)
        try:
            attempt.verdict = self._judge.verdict(request, response, attempt.status)
        except Exception as failure:  # from a signal, Scrapy would only log it, and deliver the response
            attempt.verdict_error = failure

        if attempt.verdict is not Verdict.PAGE:
            switch_on(request, "dont_cache")
            request.meta.pop("cached_response", None)  # with dont_cache, the cache would leave its stale page here
        if attempt.verdict is Verdict.GATEWAY_ERROR:
            attempt.met_pause = self._feedback.gateway_failed(request, headers)
        elif attempt.verdict:
            attempt.reports = self._feedback.site_answered(request, response, attempt.verdict, attempt.status)

    def _request_left_downloader(self, request: Request) -> None:
        attempt = self._attempts.get(request)
        if attempt is None or attempt.slot is None:
            return
        unset_proxy(request)
        if tunnel := attempt.tunnel:
            self._tunnels.take_back(tunnel, failed=attempt.verdict is None)
            connect_status = proxy_status(tunnel.connect_headers)
            if is_gateway_error(connect_status):
                attempt.status = connect_status
                self._gateway.note_response(connect_status)
                attempt.met_pause = self._feedback.gateway_failed(request, tunnel.connect_headers)
        self._admission.download_ended(request, attempt.slot)

    def process_exception(
        self, request: Request, exception: Exception, spider: Spider | None = None
    ) -> Request | Response | Awaitable[Request | None] | None:
        # It was released as a plain function, which a subclass may call without await.
        undo_changes(request)
        self._slots.request_ended(request)
        attempt = self._attempts.pop(request, None)
        if attempt is None or attempt.slot is None:
            return None
        if attempt.met_pause:
            return rescheduled(request)
        if rule_of(attempt.status):
            attempt.verdict = Verdict.GATEWAY_ERROR
            self._attempts[request] = attempt  # for process_response, which comes next
            return _refusal(request, attempt.status)
        unreachable = attempt.tunnel.unreachable if attempt.tunnel else isinstance(exception, _UNREACHABLE)
        if unreachable or is_gateway_starting(attempt.status):
            return self._repeat_after_outage(request)
        # A long pause closes every tunnel to the site, and Twisted repeats nothing that was a tunnel's first request.
        was_cut = attempt.tunnel is not None and not is_gateway_error(attempt.status)
        if was_cut and is_repeated_by_twisted(request) and self._pauses.is_paused(host_of(request)):
            return rescheduled(request)
        if attempt.tunnel and isinstance(exception, _TIMED_OUT):
            self._feedback.site_failed(request, proxy_status(attempt.tunnel.connect_headers))
        # The site may have received the request.
        may_send_twice = request.method in ("GET", "HEAD") and allows_retry(self._crawler.settings, request)
        if is_gateway_error(attempt.status) or not may_send_twice:
            return None
        return self._repeat_if_gateway_is_gone(request)

    async def _repeat_if_gateway_is_gone(self, request: Request) -> Request | None:
        gone = await self._gateway.is_gone()
        return self._repeat_after_outage(request) if gone else None

    async def process_response(
        self, request: Request, response: Response, spider: Spider | None = None
    ) -> Request | Response:
        undo_changes(request)
        self._slots.request_ended(request)
        attempt = self._attempts.pop(request, None)
        if attempt is None:
            return response
        if attempt.verdict_error:
            raise attempt.verdict_error
        for report in attempt.reports:
            await maybe_deferred_to_future(report)
            self._parking.release()  # or this page's retries would be each pause's trial, and soon be used up

        if "cached" in response.flags:
            self._slots.fill(slot_of(request))  # it has not used its place
            return self._check_cached(request, response, attempt)
        if attempt.verdict in (None, Verdict.PAGE):
            return response
        if attempt.met_pause:
            return rescheduled(request)
        if is_from_disk(attempt.status):
            # An earlier run has saved a refusal that only the spider can tell. If those used up the retries, the site
            # would never be asked again. The gateway gives each saved answer once, so this ends.
            return rescheduled(request)
        # A signed request ends here if the site has refused it or has hung up. After a rate limit it may go again.
        crawler_is_refused = is_signed(attempt.status) and attempt.verdict is not Verdict.RATE_LIMITED
        if rule_of(attempt.status) or crawler_is_refused:
            switch_on(request, "dont_retry")  # RETRY_HTTP_CODES may have 403
        if is_gateway_starting(attempt.status):
            if repeat := self._repeat_after_outage(request):
                return repeat
        if attempt.verdict is Verdict.REFUSED:
            if retry := self._retry(request):
                return retry
            request.meta.pop(REFUSALS, None)  # the spider may copy meta to another page
        if attempt.verdict is Verdict.RATE_LIMITED and response.status in pause_statuses(attempt.status):
            if retry := self._retry_like_429(request, response):
                return retry
        return _as_failure(request, response)  # RetryMiddleware repeats rate limits and the gateway's errors

    def _check_cached(self, request: Request, response: Response, attempt: _Attempt) -> Request | Response:
        """Replaces a refusal that an earlier crawl has cached. It says nothing of today's exits."""
        status = proxy_status(response.headers) if self._gateway.reads(request) else ""
        if self._judge.verdict(request, response, status) is Verdict.PAGE:
            return response
        if attempt.skips_cache or self._crawler.settings.getbool("HTTPCACHE_IGNORE_MISSING"):
            return _as_failure(request, response)
        copy = rescheduled(request)
        copy.meta[_REFETCH] = True
        copy.headers.pop("If-None-Match", None)
        copy.headers.pop("If-Modified-Since", None)
        return copy

    def _repeat_after_outage(self, request: Request) -> Request | None:
        """Uses no retry, or a restart of the gateway would use up those of the whole queue within a moment."""
        worth_waiting = self._gateway.note_outage(patience=self._crawler.settings.getfloat("DOWNLOAD_TIMEOUT"))
        return rescheduled(request) if worth_waiting else None

    def _retry(self, request: Request) -> Request | None:
        if not allows_retry(self._crawler.settings, request):
            return None
        # By default a retry comes after all other requests, and the banned exit would stay in use until then.
        return get_retry_request(request, spider=self._crawler.spider, reason="refused", priority_adjust=1)

    def _retry_like_429(self, request: Request, response: Response) -> Request | None:
        """Repeats a rate limit whose status RetryMiddleware does not know, such as 403."""
        settings = self._crawler.settings
        is_overlooked = is_retried_by_scrapy(settings, 429) and not is_retried_by_scrapy(settings, response.status)
        if not is_overlooked or not allows_retry(settings, request):
            return None
        return get_retry_request(request, spider=self._crawler.spider, reason="rate limited")


def _refusal(request: Request, status: str) -> Response:
    """Returns the 403 of a tunnel that a rule has refused, as a plain request gets it.

    Scrapy raises TunnelError for it, which RetryMiddleware would repeat.
    """
    switch_on(request, "dont_cache")
    headers = {"Proxy-Status": status, "Content-Type": "text/plain; charset=utf-8"}
    body = details_of(status).encode() + b"\n"
    return TextResponse(request.url, status=403, headers=headers, body=body, request=request)


def _as_failure(request: Request, response: Response) -> Response:
    """Returns a response that Scrapy neither follows nor takes for a success.

    An exception would lose the body. If is_ban mistook robots.txt for a refusal, Scrapy would then ignore its rules.
    """
    switch_on(request, "dont_redirect")  # Scrapy follows a meta refresh whatever the status
    return response if response.status >= 400 else response.replace(status=403)
