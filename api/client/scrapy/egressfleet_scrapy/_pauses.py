"""Knows which hosts must get no further request for now."""

from __future__ import annotations

from dataclasses import dataclass
from time import monotonic

from scrapy import Request

from ._requests import host_of

MAX_HOSTS = 10_000


@dataclass
class _Pause:
    since: float
    until: float = 0
    reports: int = 0  # under way
    needs_trial: bool = False
    trial: Request | None = None

    def holds_requests(self) -> bool:
        return self.reports > 0 or self.trial is not None or monotonic() < self.until


class Pauses:
    """A host is paused for a known time, while a report is under way, or until a trial request returns.

    Once the gateway has accepted a rate limit, its rules decide how long the pause lasts and whether it covers every
    exit. So one request, the trial, goes ahead. The gateway serves it, or says how long to wait.
    """

    def __init__(self) -> None:
        self._hosts: dict[str, _Pause] = {}

    def is_paused(self, host: str) -> bool:
        return host in self._hosts and self._hosts[host].holds_requests()

    def has_lasted(self, host: str, seconds: float) -> bool:
        return self.is_paused(host) and monotonic() - self._hosts[host].since >= seconds

    def pause(self, host: str, seconds: float) -> None:
        pause = self._of(host)
        pause.until = max(pause.until, monotonic() + seconds)

    def require_trial(self, host: str) -> None:
        self._of(host).needs_trial = True

    def report_started(self, host: str) -> None:
        self._of(host).reports += 1

    def report_ended(self, host: str) -> None:
        pause = self._of(host)
        pause.reports = max(pause.reports - 1, 0)  # the host may have been evicted in between

    def download_started(self, request: Request) -> None:
        host = host_of(request)
        pause = self._hosts.get(host)
        if pause is None or pause.holds_requests():
            return
        if pause.needs_trial:
            pause.needs_trial = False
            pause.trial = request
        else:
            del self._hosts[host]

    def download_ended(self, request: Request) -> None:
        pause = self._hosts.get(host_of(request))
        if pause and pause.trial is request:
            pause.trial = None

    def _of(self, host: str) -> _Pause:
        if host not in self._hosts:
            if len(self._hosts) >= MAX_HOSTS:
                del self._hosts[next(iter(self._hosts))]  # the oldest
            self._hosts[host] = _Pause(since=monotonic())
        return self._hosts[host]
