"""Postpones the robots.txt of a paused site.

While RobotsTxtMiddleware downloads that file, the site's requests wait inside it. They count towards
CONCURRENT_REQUESTS there, and nothing can take them out but the end of the download. So the download is made to fail.
Scrapy then allows every page of the site for the rest of the crawl, and this module must enforce the rules instead.
It does so with another instance of the crawl's own robots middleware, which fetches the file after the pause.
"""

from __future__ import annotations

from dataclasses import dataclass
from inspect import isawaitable
from urllib.parse import urlparse

from scrapy import Request
from scrapy.crawler import Crawler
from scrapy.downloadermiddlewares.robotstxt import RobotsTxtMiddleware
from scrapy.exceptions import IgnoreRequest
from scrapy.utils.defer import maybe_deferred_to_future
from scrapy.utils.httpobj import urlparse_cached
from twisted.internet.defer import Deferred

from ._hooks import spider_argument
from ._pauses import Pauses
from ._requests import host_of
from ._settings import robots_middleware


@dataclass
class _Site:
    paused_host: str  # a redirect can lead to another host than the site's
    retries: int  # or a robots.txt that always answers 429 would be requested for ever
    middleware: RobotsTxtMiddleware | None = None  # set while it fetches or has the file
    has_file: bool = False


class Robots:
    def __init__(self, crawler: Crawler, pauses: Pauses) -> None:
        self._crawler = crawler
        self._pauses = pauses
        self._middleware_class = robots_middleware(crawler.settings)
        self._sites: dict[str, _Site] = {}  # by host and port, as in Scrapy

    def postpone_if_robots_file(self, request: Request) -> None:
        """Raises IgnoreRequest if request is the robots middleware's."""
        netloc = _netloc_of_robots_file(request)
        if netloc and self._middleware_class:
            self._sites[netloc] = _Site(host_of(request), request.meta.get("retry_times", 0))
            raise IgnoreRequest("robots.txt is postponed")  # Scrapy 2.8 would log a subclass as an error

    def restore_retries(self, request: Request) -> None:
        """Counts the retries of a postponed robots.txt against its new request."""
        if site := self._sites.get(_netloc_of_robots_file(request)):
            request.meta.setdefault("retry_times", site.retries)

    async def check(self, request: Request) -> bool:
        """Returns True if request may go, or False if the rules are still unknown. It may raise IgnoreRequest."""
        netloc = urlparse_cached(request).netloc
        site = self._sites.get(netloc)
        if site is None or self._middleware_class is None or request.meta.get("dont_obey_robotstxt"):
            return True
        if site.middleware is None:
            if self._pauses.is_paused(site.paused_host):
                return False
            site.middleware = self._middleware_class.from_crawler(self._crawler)
        if not site.has_file:
            # This call only waits for the file. With the asyncio reactor, Scrapy 2.14 gives the rules to just one of
            # the requests that wait, and allows the others.
            await self._process(site.middleware, request)
            postponed_again = self._sites[netloc] is not site
            if postponed_again:
                return False
            site.has_file = True
        await self._process(site.middleware, request)
        return True

    async def _process(self, middleware: RobotsTxtMiddleware, request: Request) -> None:
        hook = middleware.process_request
        result = hook(request, *spider_argument(hook, self._crawler))
        if isinstance(result, Deferred):
            await maybe_deferred_to_future(result)
        elif isawaitable(result):
            await result

    def paused_host(self, request: Request) -> str:
        """Returns the host for which request must wait after check has returned False."""
        return self._sites[urlparse_cached(request).netloc].paused_host


def is_robots_file(request: Request) -> bool:
    return _netloc_of_robots_file(request) != ""


def _netloc_of_robots_file(request: Request) -> str:
    """Returns the site whose robots.txt request asks for, also after redirects, or ""."""
    if not request.meta.get("dont_obey_robotstxt"):
        return ""
    first_url: str = request.meta.get("redirect_urls", [request.url])[0]
    parts = urlparse(first_url)
    return parts.netloc if parts.path == "/robots.txt" else ""
