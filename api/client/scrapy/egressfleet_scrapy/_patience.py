"""Decides whether a site is worth waiting for.

Waiting is a bet that the site will serve the crawl again, and the bill runs meanwhile. So the site must have served
this crawl lately, as it must for the gateway to hold the requests of a run (internal/gateway/runport).

The gateway also holds them in a pause that began before the run. Only the gateway can tell such a pause from one that
this crawl has caused, so those requests go to Scrapy's retries, and wait in the gateway.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from time import monotonic

MAX_HOLD = 20 * 60  # seconds from a site's last page to the end of a wait
MAX_HOSTS = 20_000  # a host that has been forgotten is not waited for


@dataclass
class _Site:
    served_at: float = -inf
    dismissed_at: float = -inf


class Patience:
    def __init__(self) -> None:
        self._sites: dict[str, _Site] = {}  # the one that has served least recently comes first

    def note_page(self, host: str, requested_at: float) -> None:
        site = self._sites.pop(host, _Site())
        if len(self._sites) >= MAX_HOSTS:
            del self._sites[next(iter(self._sites))]
        self._sites[host] = site
        if requested_at > site.dismissed_at:  # a request that was under way does not take a dismissal back
            site.served_at = monotonic()

    def note_dismissal(self, host: str) -> None:
        """Notes that a site has asked for a longer pause than the gateway makes."""
        if host in self._sites:
            self._sites[host] = _Site(dismissed_at=monotonic())

    def allows_wait(self, host: str, seconds: float) -> bool:
        site = self._sites.get(host)
        return site is not None and monotonic() + seconds <= site.served_at + MAX_HOLD
