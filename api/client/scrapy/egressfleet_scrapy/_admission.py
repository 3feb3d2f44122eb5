"""Decides when a request may enter Scrapy's downloader."""

from __future__ import annotations

from dataclasses import dataclass, field
from time import monotonic

from scrapy import Request
from scrapy.settings import Settings
from scrapy.utils.defer import maybe_deferred_to_future
from twisted.internet.defer import Deferred

from ._gateway import Gateway
from ._parking import Parking
from ._pauses import Pauses
from ._reactor import sleep
from ._requests import host_of
from ._robots import Robots

# In seconds.
POLL_INTERVAL = 0.1
PARK_AFTER = 0.5  # a shorter pause is not worth moving a host's whole queue
RESCHEDULE_AFTER = 2  # a request that waits here delays a shutdown


@dataclass
class _Slot:
    downloads: int = 0
    waiters: list[Deferred[None]] = field(default_factory=list)


def slot_of(request: Request) -> str:
    slot: str | None = request.meta.get("download_slot")
    return host_of(request) if slot is None else slot


class Admission:
    """Admits only as many requests of a download slot as Scrapy sends at a time.

    Further ones would wait in the slot's queue, where each would hold a tunnel, and no pause could stop them.
    """

    def __init__(self, settings: Settings, gateway: Gateway, pauses: Pauses, parking: Parking, robots: Robots) -> None:
        self._gateway = gateway
        self._pauses = pauses
        self._parking = parking
        self._robots = robots
        self._slots: dict[str, _Slot] = {}
        self._slot_settings = settings.getdict("DOWNLOAD_SLOTS")
        self._concurrency = settings.getint("CONCURRENT_REQUESTS_PER_DOMAIN")
        if settings.getpriority("CONCURRENT_REQUESTS_PER_IP"):  # reading its default gives a deprecation warning
            self._concurrency = settings.getint("CONCURRENT_REQUESTS_PER_IP") or self._concurrency

    async def wait(self, request: Request, *, scheduled: bool) -> bool:
        """Returns True once request may go, or False if it must return to the scheduler. It may raise IgnoreRequest.

        A request that did not come from the scheduler, such as a media pipeline's, can only wait here, because its
        sender awaits the result of this very download.
        """
        slot = slot_of(request)
        while await self._wait_for_host(request, host_of(request), scheduled):
            if not self._is_full(slot):
                return True
            waiter: Deferred[None] = Deferred()
            self._slots[slot].waiters.append(waiter)
            await maybe_deferred_to_future(waiter)
        return False

    async def obey_postponed_robots(self, request: Request, *, scheduled: bool) -> bool:
        """Waits for a robots.txt that a pause has postponed, and applies it to request. It returns as wait does."""
        while not await self._robots.check(request):
            if not await self._wait_for_host(request, self._robots.paused_host(request), scheduled):
                return False
        return True

    async def _wait_for_host(self, request: Request, host: str, scheduled: bool) -> bool:
        held_since = monotonic()
        while self._gateway.is_down() or self._pauses.is_paused(host):
            if self._pauses.has_lasted(host, PARK_AFTER):
                if not scheduled:
                    self._robots.postpone_if_robots_file(request)
                elif self._parking.has_room():
                    self._parking.park(request, host)
            if scheduled and monotonic() - held_since >= RESCHEDULE_AFTER:
                return False
            await sleep(POLL_INTERVAL)
        return True

    def download_started(self, request: Request, slot: str) -> None:
        self._pauses.download_started(request)
        self._slots.setdefault(slot, _Slot()).downloads += 1

    def download_ended(self, request: Request, slot: str) -> None:
        self._pauses.download_ended(request)
        state = self._slots[slot]
        state.downloads -= 1
        if state.downloads == 0:
            del self._slots[slot]
        # All are woken, because the first may not take the place: the cache may answer it, or its host be paused.
        waiters = state.waiters
        state.waiters = []
        for waiter in waiters:
            waiter.callback(None)

    def _is_full(self, slot: str) -> bool:
        limit: int = self._slot_settings.get(slot, {}).get("concurrency", self._concurrency)
        return slot in self._slots and self._slots[slot].downloads >= limit
