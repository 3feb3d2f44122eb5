"""Turns verdicts into reports and pauses."""

from __future__ import annotations

from scrapy import Request, signals
from scrapy.crawler import Crawler
from scrapy.http import Headers, Response
from scrapy.utils.defer import deferred_from_coro
from twisted.internet.defer import Deferred

from ._bans import BanWatch
from ._failures import FailureReporter
from ._gateway import SETTING, Gateway, logger
from ._headers import (
    MAX_PAUSE,
    details_of,
    exit_of,
    is_delayed,
    is_from_disk,
    is_gateway_error,
    is_pause,
    is_signed,
    proxy_status,
    retry_after,
    rule_of,
)
from ._pauses import Pauses
from ._requests import host_of
from ._robots import is_robots_file
from ._tunnels import Tunnels
from ._verdicts import Verdict

REFUSALS = "_egressfleet_refusals"  # in Request.meta: the exits that were refused this page, with their round IDs


class Feedback:
    def __init__(self, crawler: Crawler, gateway: Gateway, pauses: Pauses, tunnels: Tunnels) -> None:
        self._crawler = crawler
        self._gateway = gateway
        self._pauses = pauses
        self._tunnels = tunnels
        self._bans = BanWatch()
        self._refusals = self._reporter_of("denied")
        self._site_errors = self._reporter_of("siteError")

    def _reporter_of(self, kind: str) -> FailureReporter:
        reporter = FailureReporter(lambda host, status, count: self._send(kind, host, status, count=count))
        self._crawler.signals.connect(reporter.finish, signals.spider_closed)
        return reporter

    def gateway_failed(self, request: Request, headers: Headers) -> bool:
        """Handles the gateway's own errors, which say nothing of the site and are never reported.

        It returns True if request has only met a Crawl-delay, or a pause that it could have waited for, and so has not
        failed.
        """
        if rule := rule_of(proxy_status(headers)):
            self._refused_by_rule(rule, details_of(proxy_status(headers)))
            return False
        seconds = retry_after(headers)
        if seconds:
            self._pauses.pause(host_of(request), seconds)
        if is_delayed(proxy_status(headers)):
            return True
        # If robots.txt failed, Scrapy would ignore its rules.
        may_wait = seconds <= self._crawler.settings.getfloat("DOWNLOAD_TIMEOUT") or is_robots_file(request)
        if is_pause(proxy_status(headers)) and seconds > 0 and may_wait:
            return True
        if "Proxy-Authenticate" in headers:
            self._gateway.warn_once(f"The login is refused; put a token with the gateway scope in {SETTING}")
        else:
            self._gateway.warn_once(f"The gateway failed a request: {details_of(proxy_status(headers))}")
        return False

    def _refused_by_rule(self, rule: str, details: str) -> None:
        """Warns once for each kind of rule. The details name a site or a path, so there is no end to them."""
        key = f"egressfleet/refused/{rule}"
        if self._crawler.stats.get_value(key) is None:
            logger.warning("The gateway refused a request: %s. The statistic %s counts the rest", details, key)
        self._crawler.stats.inc_value(key)

    def site_failed(self, request: Request, status: str) -> None:
        """Notes a 5xx status or a timeout for the gateway's statistics, if it happened inside an open tunnel."""
        was_open = exit_of(status) is not None and not is_gateway_error(status)
        if was_open and not self._gateway.reads(request):
            self._site_errors.add(host_of(request), status)

    def site_answered(
        self, request: Request, response: Response, verdict: Verdict, status: str
    ) -> list[Deferred[None]]:
        """Notes a response through the exit in the Proxy-Status status, and returns the reports that this starts."""
        if is_from_disk(status):  # it says nothing of today's exits
            if verdict is Verdict.PAGE:
                request.meta.pop(REFUSALS, None)
            return []
        host = host_of(request)
        exit = exit_of(status)
        if exit is None:
            self._gateway.warn_once(
                f"A response names no exit, so nothing is reported; check that {SETTING} is an egressfleet "
                "gateway, and that DOWNLOAD_HANDLERS has Scrapy's default handlers"
            )
            return []

        if verdict is Verdict.RATE_LIMITED:
            self._pauses.report_started(host)  # a coroutine may start only after the host's next request
            return [deferred_from_coro(self._report_rate_limit(request, status, retry_after(response.headers)))]

        refusals = request.meta.get(REFUSALS, {})
        if verdict is Verdict.REFUSED:
            if not is_signed(status):  # or the site has refused the crawler, and not this exit
                request.meta[REFUSALS] = {**refusals, exit: self._bans.refused(host, exit, status)}
            counted_by_gateway = response.status == 403 and self._gateway.reads(request)
            if not counted_by_gateway:
                self._refusals.add(host, status)
            return []

        if response.status >= 500:
            self.site_failed(request, status)
            return []  # it shows nothing about a ban, but RetryMiddleware's next attempt may
        reports = []
        for banned in self._bans.served(host, exit, refusals):
            logger.info("%s refuses the exit %s and serves others; reporting a ban", host, exit_of(banned))
            self._pauses.report_started(host)
            reports.append(deferred_from_coro(self._report("banned", host, banned)))
        request.meta.pop(REFUSALS, None)  # a redirect or the spider may copy meta to another page
        return reports

    async def _report_rate_limit(self, request: Request, status: str, seconds: float) -> None:
        host = host_of(request)
        accepted = await self._report("rateLimited", host, status, seconds)
        if accepted:
            self._pauses.require_trial(host)
        else:
            self._pauses.pause(host, seconds or min(2 ** request.meta.get("retry_times", 0), MAX_PAUSE))

    async def _report(self, kind: str, host: str, status: str, seconds: float = 0) -> bool:
        """Sends a report for which host's requests are waiting, and gives them new tunnels."""
        try:
            return await self._send(kind, host, status, seconds)
        finally:
            self._pauses.report_ended(host)
            self._tunnels.replace(host)

    async def _send(self, kind: str, host: str, status: str, seconds: float = 0, count: int = 0) -> bool:
        accepted = await self._gateway.report(kind, host, status, seconds, count)
        self._crawler.stats.inc_value(f"egressfleet/{'reported' if accepted else 'report_failed'}/{kind}")
        return accepted
