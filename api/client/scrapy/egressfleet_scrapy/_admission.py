"""Decides when a request may enter Scrapy's downloader."""

from __future__ import annotations

from time import monotonic

from scrapy import Request

from ._gateway import Gateway
from ._parking import Parking
from ._pauses import Pauses
from ._reactor import sleep
from ._requests import host_of
from ._robots import Robots
from ._slots import Slots

# In seconds.
POLL_INTERVAL = 0.1
PARK_AFTER = 0.5  # a shorter pause is not worth moving a host's whole queue
RESCHEDULE_AFTER = 2  # a request that waits here delays a shutdown


class Admission:
    """Admits a request once the gateway is up, its host is not paused, and its download slot has a free place."""

    def __init__(self, gateway: Gateway, pauses: Pauses, parking: Parking, robots: Robots, slots: Slots) -> None:
        self._gateway = gateway
        self._pauses = pauses
        self._parking = parking
        self._robots = robots
        self._slots = slots

    async def wait(self, request: Request, *, scheduled: bool) -> bool:
        """Returns True once request may go, or False if it must return to the scheduler. It may raise IgnoreRequest.

        A request that did not come from the scheduler, such as a media pipeline's, can only wait here, because its
        sender awaits the result of this very download.
        """
        since = monotonic()
        while await self._wait_for_host(request, host_of(request), scheduled):
            if self._slots.has_place(request, scheduled=scheduled):
                return True
            await self._slots.wait_or_park(request, since, scheduled=scheduled)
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
        self._slots.download_started(request, slot)

    def download_ended(self, request: Request, slot: str) -> None:
        self._pauses.download_ended(request)
        self._slots.download_ended(request, slot)
