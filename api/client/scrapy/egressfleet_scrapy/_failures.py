"""Reports refusals and sites' errors for the gateway's statistics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable

from scrapy.utils.defer import deferred_from_coro, maybe_deferred_to_future
from twisted.internet.defer import Deferred

from ._reactor import sleep

INTERVAL = 0.2  # seconds between reports
MAX_COUNT = 10_000  # of one report, as in the gateway
MAX_WAITING = 100  # hosts and exits; more would delay the end of a crawl for too long


class FailureReporter:
    """Sends a few reports a second, each with a count.

    A report for each failure would exceed the token's request rate, and reports of bans and rate limits would fail.
    """

    def __init__(self, send: Callable[[str, str, int], Awaitable[bool]]) -> None:
        self._send = send
        self._waiting: Counter[tuple[str, str]] = Counter()
        self._sending: Deferred[None] | None = None

    def add(self, host: str, proxy_status: str) -> None:
        if (host, proxy_status) in self._waiting or len(self._waiting) < MAX_WAITING:
            self._waiting[host, proxy_status] += 1
        if self._sending is None:
            self._sending = deferred_from_coro(self._send_all())

    async def finish(self) -> None:
        if self._sending is not None:
            await maybe_deferred_to_future(self._sending)

    async def _send_all(self) -> None:
        while self._waiting:
            await sleep(INTERVAL)
            host, proxy_status = next(iter(self._waiting))
            if not await self._send(host, proxy_status, min(self._waiting.pop((host, proxy_status)), MAX_COUNT)):
                self._waiting.clear()  # each might take as long to fail
        self._sending = None
