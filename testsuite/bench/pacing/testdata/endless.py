"""Crawls each site without end, with a Scrapy crawler of its own: endless.py SETTINGS SITE...

SETTINGS has the settings that differ from Scrapy's defaults, as JSON. For each page that Scrapy gives up, the program
prints the Unix time in milliseconds and the site. SIGTERM ends it at once.
"""

import itertools
import json
import os
import signal
import sys
import time
from collections.abc import Iterator

import scrapy
from scrapy.crawler import CrawlerProcess
from scrapy.http import Response
from twisted.python.failure import Failure


class EndlessSpider(scrapy.Spider):
    name = "endless"
    site: str

    def start_requests(self) -> Iterator[scrapy.Request]:
        for page in itertools.count():
            yield scrapy.Request(f"{self.site}/pages/{page}", errback=self.give_up)

    def parse(self, response: Response) -> None:
        """Does nothing, because the site's log counts the pages."""

    def give_up(self, failure: Failure) -> None:
        print(time.time_ns() // 1_000_000, self.site, flush=True)


if __name__ == "__main__":
    # Scrapy's own handler would first wait for all the requests in its queues.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))

    process = CrawlerProcess({"TELNETCONSOLE_ENABLED": False, "LOG_LEVEL": "CRITICAL", **json.loads(sys.argv[1])})
    for site in sys.argv[2:]:
        process.crawl(EndlessSpider, site=site)
    process.start(install_signal_handlers=False)
