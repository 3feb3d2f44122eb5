"""The downloader middleware."""

from __future__ import annotations

from inspect import Parameter, signature
from time import monotonic

from scrapy import Request, Spider, signals
from scrapy.crawler import Crawler
from scrapy.downloadermiddlewares.httpcompression import HttpCompressionMiddleware
from scrapy.downloadermiddlewares.retry import get_retry_request
from scrapy.http import Headers, Response
from scrapy.settings import Settings
from scrapy.utils.datatypes import LocalCache
from scrapy.utils.defer import maybe_deferred_to_future
from scrapy.utils.httpobj import urlparse_cached
from scrapy.utils.misc import load_object
from twisted.internet import error
from twisted.internet.task import deferLater

from ._bans import BanWatch
from ._gateway import SETTING, Gateway, logger
from ._headers import MAX_PAUSE, details_of, exit_of, is_gateway_error, proxy_status, retry_after
from ._refusals import RefusalReporter
from ._tunnels import MAX_HOSTS, Route, Tunnels, routes

# Keys of Request.meta.
EXIT = "egressfleet_exit"
_PROXIED = "_egressfleet_proxied"
_REFUSALS = "_egressfleet_refusals"

_POLL_INTERVAL = 0.1  # seconds
# Scrapy connects only to the gateway, so these mean that it is down and that nothing was sent.
_UNREACHABLE = (error.ConnectionRefusedError, error.NoRouteError, error.DNSLookupError)


class GatewayMiddleware:
    """Sends requests through the gateway in EGRESSFLEET_GATEWAY, and reports bans and rate limits to it."""

    def __init__(self, crawler: Crawler) -> None:
        self._crawler = crawler
        self._gateway = Gateway(crawler.settings.get(SETTING))
        self._ban_status = _ban_status(crawler.settings)
        _check_order(crawler.settings, type(self))
        self._bans, self._tunnels = BanWatch(), Tunnels()
        compression = crawler.settings.getbool("COMPRESSION_ENABLED")
        self._decompressor = HttpCompressionMiddleware.from_crawler(crawler) if compression else None
        self._paused_until: dict[str, float] = LocalCache(MAX_HOSTS)
        self._reporting: list[str] = []  # the host of each report under way
        crawler.signals.connect(self._tunnels.close_all, signals.spider_closed)
        self._refusals = RefusalReporter(lambda host, status, count: self._send("denied", host, status, count=count))
        crawler.signals.connect(self._refusals.finish, signals.spider_closed)

    @classmethod
    def from_crawler(cls, crawler: Crawler) -> GatewayMiddleware:
        return cls(crawler)

    async def process_request(self, request: Request, spider: Spider | None = None) -> Request | None:
        from twisted.internet import reactor  # importing it earlier would install the default reactor

        self._unset_proxy(request)  # a later middleware may have rescheduled it
        request.meta.pop(EXIT, None)
        url = urlparse_cached(request)
        if "proxy" in request.meta or url.scheme not in ("http", "https"):
            return None
        host = url.hostname or ""
        while self._gateway.is_down() or host in self._reporting or self._paused_until.get(host, 0) > monotonic():
            await maybe_deferred_to_future(deferLater(reactor, _POLL_INTERVAL))
            if not self._crawler.crawling:  # a pause must not delay a shutdown
                return request.replace(dont_filter=True)
        self._paused_until.pop(host, None)

        refusals = request.meta.get(_REFUSALS, {})
        # An intercepted tunnel has no exit of its own, so a new one would not avoid any.
        routes[request] = Route(self._tunnels, host, avoid=() if self._gateway.intercepts else refusals)
        request.meta.update({"proxy": self._gateway.url, _PROXIED: True})
        if login := self._gateway.login(sticky=not refusals):
            request.headers["Proxy-Authorization"] = login
        return None

    def process_exception(self, request: Request, exception: Exception, spider: Spider | None = None) -> Request | None:
        self._unset_proxy(request)
        route = routes.pop(request, None)
        if route is None:
            return None
        patience = self._crawler.settings.getfloat("DOWNLOAD_TIMEOUT")
        if isinstance(exception, _UNREACHABLE) and self._gateway.note_refusal(patience):
            return request.replace(dont_filter=True)  # or a restart would use up the retries of the whole queue
        self._obey_gateway(route.host, route.connect_headers)
        return None

    async def process_response(
        self, request: Request, response: Response, spider: Spider | None = None
    ) -> Request | Response:
        self._unset_proxy(request)
        route = routes.pop(request, None)
        if route is None or "cached" in response.flags:
            return response
        self._gateway.note_response()
        # Inside an end-to-end tunnel, Proxy-Status comes from the site, which could name any exit.
        end_to_end = urlparse_cached(request).scheme == "https" and not self._gateway.intercepts
        headers = route.connect_headers if end_to_end else response.headers
        host, status = route.host, proxy_status(headers)
        exit = request.meta[EXIT] = exit_of(status)
        if exit is None:
            self._obey_gateway(host, headers)
            if not status:
                self._gateway.warn_once(
                    f"A response names no exit, so nothing is reported; check that {SETTING} is an egressfleet "
                    "gateway, and that DOWNLOAD_HANDLERS has Scrapy's default handlers"
                )
            return response

        pause = retry_after(response.headers)
        if response.status == 429 or response.status == 503 and pause:
            if not await self._report("rateLimited", host, status, pause):
                self._pause(host, pause or min(2 ** request.meta.get("retry_times", 0), MAX_PAUSE))
            return response  # to RetryMiddleware

        refusals = request.meta.get(_REFUSALS, {})
        response, refused = self._judge(request, response)
        if refused:
            request.meta[_REFUSALS] = {**refusals, exit: self._bans.refused(host, exit, status)}
            if end_to_end or response.status != 403:  # otherwise the gateway has counted it
                self._refusals.add(host, status)
            if retry := self._retry(request):
                return retry
        elif response.status >= 500:
            return response  # it shows nothing, but RetryMiddleware's next attempt may
        else:
            for banned in self._bans.served(host, exit, refusals):
                logger.info("%s refuses the exit %s and serves others; reporting a ban", host, exit_of(banned))
                await self._report("banned", host, banned)
        request.meta.pop(_REFUSALS, None)  # a redirect or the spider may copy meta to another page
        return response

    def _unset_proxy(self, request: Request) -> None:
        """Keeps the token out of copies of the request, which may be stored or be given another proxy."""
        if request.meta.pop(_PROXIED, False):
            request.headers.pop("Proxy-Authorization", None)
            if request.meta.get("proxy") == self._gateway.url:
                del request.meta["proxy"]

    def _obey_gateway(self, host: str, headers: Headers) -> None:
        """Handles the gateway's own errors, which say nothing of the site and are never reported."""
        status = proxy_status(headers)
        if not is_gateway_error(status):
            return
        self._pause(host, retry_after(headers))
        if "Proxy-Authenticate" in headers:
            self._gateway.warn_once(f"The login is refused; put a token with the gateway scope in {SETTING}")
        else:
            self._gateway.warn_once(f"The gateway failed a request: {details_of(status)}")

    def _pause(self, host: str, seconds: float) -> None:
        if seconds:
            self._paused_until[host] = max(self._paused_until.get(host, 0), monotonic() + seconds)

    async def _report(self, kind: str, host: str, status: str, pause: float = 0) -> bool:
        """Holds back host's requests until the gateway has the report, and gives them new tunnels."""
        self._reporting.append(host)
        try:
            accepted = await self._send(kind, host, status, pause)
        finally:
            self._reporting.remove(host)
        self._tunnels.close(host)
        return accepted

    async def _send(self, kind: str, host: str, status: str, pause: float = 0, count: int = 0) -> bool:
        accepted = await self._gateway.report(kind, host, status, pause, count)
        self._crawler.stats.inc_value(f"egressfleet/{'reported' if accepted else 'report_failed'}/{kind}")
        return accepted

    def _judge(self, request: Request, response: Response) -> tuple[Response, bool]:
        """Returns the response, which it may have decompressed, and whether that is a refusal."""
        spider = self._crawler.spider
        if response.status in self._ban_status or not hasattr(spider, "is_ban"):
            return response, response.status in self._ban_status
        # To see redirects, this middleware comes before Scrapy's decompression. is_ban needs the text, too.
        if self._decompressor:
            decompress = self._decompressor.process_response
            needs_spider = signature(decompress).parameters["spider"].default is Parameter.empty  # before Scrapy 2.14
            response = decompress(request, response, spider) if needs_spider else decompress(request, response)
        return response, bool(spider.is_ban(response))

    def _retry(self, request: Request) -> Request | None:
        if request.meta.get("dont_retry") or not self._crawler.settings.getbool("RETRY_ENABLED"):
            return None
        # By default a retry comes after all other requests, and the banned exit would stay in use until then.
        return get_retry_request(request, spider=self._crawler.spider, reason="refused", priority_adjust=1)


def _ban_status(settings: Settings) -> set[int]:
    name = "EGRESSFLEET_BAN_STATUS"
    try:
        statuses = {int(status) for status in settings.getlist(name, [403])}
        if all(400 <= status <= 599 and status != 429 for status in statuses):
            return statuses
    except (TypeError, ValueError):
        pass
    raise ValueError(f"{name}: {settings[name]!r} is invalid; use a list of statuses from 400 to 599, except 429")


def _check_order(settings: Settings, middleware: type) -> None:
    """Requires a place after RetryMiddleware and RedirectMiddleware, and before HttpProxyMiddleware."""
    for name, order in settings.getdict("DOWNLOADER_MIDDLEWARES").items():
        if order is not None and load_object(name) is middleware and not 600 < order < 750:
            raise ValueError(
                f"DOWNLOADER_MIDDLEWARES: at {order}, {middleware.__name__} would miss responses or lose its login; "
                "use 610, or another number from 601 to 749"
            )
