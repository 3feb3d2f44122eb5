"""Keeps the requests of paused hosts, and of slow sites that are busy, outside Scrapy's downloader.

A request that waits in a middleware counts towards CONCURRENT_REQUESTS, so one such site would soon stop the crawl.
The scheduler cannot keep it either, because it would hand it out again at once.
"""

from __future__ import annotations

import heapq
import pickle
from collections.abc import Collection
from itertools import count
from pathlib import Path
from typing import NoReturn

from scrapy import Request, Spider, signals
from scrapy.core.scheduler import Scheduler
from scrapy.crawler import Crawler
from scrapy.dupefilters import BaseDupeFilter
from scrapy.exceptions import DontCloseSpider, IgnoreRequest
from scrapy.utils.misc import load_object
from scrapy.utils.request import request_from_dict
from twisted.internet.task import LoopingCall
from twisted.python.failure import Failure

from ._gateway import logger
from ._pauses import Pauses
from ._requests import host_of, mark_scheduled, rescheduled, undo_changes
from ._settings import has_default_scheduler

MAX_PARKED = 100_000  # the scheduler's queue may be on disk, or endless
RELEASE_INTERVAL = 0.1  # seconds
JOB_FILE = "egressfleet.parked"  # for a scheduler other than Scrapy's own


class Parked(IgnoreRequest):
    """The request's site is paused or busy. A copy of the request is scheduled later."""


class Parking:
    def __init__(self, crawler: Crawler, pauses: Pauses) -> None:
        self._crawler = crawler
        self._pauses = pauses
        self._requests: dict[str, list[Request]] = {}  # by paused host
        self._backlogs: dict[str, list[tuple[int, int, Request]]] = {}  # by slot; heaps, by priority and then arrival
        self._arrivals = count()
        self._count = 0
        self._timer = LoopingCall(self.release)
        job_dir = crawler.settings.get("JOBDIR")
        self._job_file = Path(job_dir, JOB_FILE) if job_dir else None
        crawler.signals.connect(self._spider_opened, signals.spider_opened)
        crawler.signals.connect(self._spider_idle, signals.spider_idle)
        crawler.signals.connect(self._spider_closed, signals.spider_closed)

    def has_room(self) -> bool:
        return self._count < MAX_PARKED

    def park(self, request: Request, host: str) -> NoReturn:
        """Keeps request until the pause of host ends."""
        logger.debug("Keeping %s until its host's pause ends", request)
        self._add(rescheduled(request), host)
        _end_download(request)

    def park_in_backlog(self, request: Request, slot: str) -> NoReturn:
        """Keeps request until take_next chooses it."""
        logger.debug("Keeping %s until its site has a free place", request)
        entry = (-request.priority, next(self._arrivals), rescheduled(request))
        heapq.heappush(self._backlogs.setdefault(slot, []), entry)
        self._count += 1
        _end_download(request)

    def slots_with_backlog(self) -> Collection[str]:
        return self._backlogs.keys()

    def take_next(self, slot: str) -> Request:
        """Removes the most urgent request from slot's backlog."""
        _, _, request = heapq.heappop(self._backlogs[slot])
        if not self._backlogs[slot]:
            del self._backlogs[slot]
        self._count -= 1
        return request

    def release(self) -> None:
        """Schedules the requests of the hosts whose pause is over."""
        for host in list(self._requests):
            if not self._pauses.is_paused(host):
                self._schedule(host)

    def release_one(self) -> None:
        """Schedules a request of a paused host, if there is any, although the pause goes on."""
        host = next(iter(self._requests), None)
        if host is None:
            return
        request = self._requests[host].pop()
        if not self._requests[host]:
            del self._requests[host]
        self._count -= 1
        self._crawler.engine.crawl(request)

    def _add(self, request: Request, host: str) -> None:
        self._requests.setdefault(host, []).append(request)
        self._count += 1

    def _schedule(self, host: str) -> None:
        requests = self._requests.pop(host)
        self._count -= len(requests)
        for request in requests:
            self._crawler.engine.crawl(request)

    def _spider_opened(self, spider: Spider) -> None:
        self._timer.start(RELEASE_INTERVAL, now=False)
        if self._job_file and self._job_file.exists():
            for record in pickle.loads(self._job_file.read_bytes()):
                request = request_from_dict(pickle.loads(record), spider=spider)
                self._add(request, host_of(request))

    def _spider_idle(self) -> None:
        if self._count > 0:
            raise DontCloseSpider

    def _spider_closed(self, spider: Spider, reason: str) -> None:
        """Keeps the requests for the next run. Scrapy sends no signal before it closes its own queue in JOBDIR."""
        if self._timer.running:
            self._timer.stop()
        for slot, backlog in self._backlogs.items():
            self._requests.setdefault(slot, []).extend(request for _, _, request in sorted(backlog))
        self._backlogs.clear()

        if self._job_file is None:
            for host in list(self._requests):  # the scheduler's queue may be in a database
                self._schedule(host)
        elif has_default_scheduler(self._crawler.settings):
            self._add_to_saved_queue(spider, reason)
            self._job_file.unlink(missing_ok=True)
        else:
            self._job_file.write_bytes(pickle.dumps(self._records(spider)))

    def _add_to_saved_queue(self, spider: Spider, reason: str) -> None:
        """Opens Scrapy's queue in JOBDIR again, so that a crawl which resumes without this package has every request.

        That crawl would undo none of our changes to a request. So they are undone here, and the scheduler gets no
        duplicate filter, which would drop the requests.
        """
        if not self._requests:
            return
        settings = self._crawler.settings
        scheduler = Scheduler(
            dupefilter=BaseDupeFilter(),
            jobdir=str(settings["JOBDIR"]),
            dqclass=load_object(settings["SCHEDULER_DISK_QUEUE"]),
            mqclass=load_object(settings["SCHEDULER_MEMORY_QUEUE"]),
            logunser=True,
            stats=self._crawler.stats,
            pqclass=load_object(settings["SCHEDULER_PRIORITY_QUEUE"]),
            crawler=self._crawler,
        )
        scheduler.open(spider)
        try:
            for requests in self._requests.values():
                for request in requests:
                    undo_changes(request)
                    mark_scheduled(request)
                    scheduler.enqueue_request(request)
        finally:
            scheduler.close(reason)

    def _records(self, spider: Spider) -> list[bytes]:
        records = []
        for requests in self._requests.values():
            for request in requests:
                try:
                    records.append(pickle.dumps(request.to_dict(spider=spider)))
                except (ValueError, TypeError, AttributeError, pickle.PicklingError):
                    logger.warning("Cannot keep %s in JOBDIR; make its callbacks and meta serializable", request)
        return records


def _end_download(request: Request) -> NoReturn:
    # Scrapy calls the errback of an ignored request, but this one has not failed. So that one call is skipped.
    errback = request.errback

    def skip_once(failure: Failure) -> Failure:
        request.errback = errback
        # Scrapy drops a returned IgnoreRequest silently. Since 2.20 it passes any other result, even None, through the
        # spider middlewares, with None for the response.
        return failure

    request.errback = skip_once
    raise Parked
