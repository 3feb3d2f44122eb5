"""A spider for Scrapy's commands: scrapy runspider project.py -a urls=URL,URL

It follows a response's headers Next, and prints whatever a project could notice of a request that is held back.
"""

from collections.abc import AsyncIterator, Iterator

import scrapy
from scrapy.crawler import Crawler
from scrapy.http import Response
from twisted.python.failure import Failure


class Watcher:
    """A downloader middleware of the project's own."""

    @classmethod
    def from_crawler(cls, crawler: Crawler) -> "Watcher":
        watcher = cls()
        crawler.signals.connect(watcher.spider_idle, scrapy.signals.spider_idle)
        return watcher

    def spider_idle(self) -> None:
        print("noticed idle", flush=True)

    def process_request(self, request: scrapy.Request, spider: scrapy.Spider | None = None) -> None:
        print("noticed request", request.url, flush=True)
        print("noticed timeout", request.meta.get("download_timeout"), flush=True)

    def process_exception(
        self, request: scrapy.Request, exception: Exception, spider: scrapy.Spider | None = None
    ) -> None:
        print("noticed exception", type(exception).__name__, flush=True)


class ProjectSpider(scrapy.Spider):
    name = "project"
    custom_settings = {"DOWNLOADER_MIDDLEWARES": {Watcher: 543}, "TELNETCONSOLE_ENABLED": False}
    urls = ""

    async def start(self) -> AsyncIterator[scrapy.Request]:  # since Scrapy 2.13
        for request in self.start_requests():
            yield request

    def start_requests(self) -> Iterator[scrapy.Request]:
        for url in filter(None, self.urls.split(",")):
            yield scrapy.Request(url, errback=self.failed)

    def parse(self, response: Response) -> Iterator[scrapy.Request | dict[str, str]]:
        yield {"url": response.url}
        for url in response.headers.getlist("Next"):
            yield response.follow(url.decode(), errback=self.failed)

    def failed(self, failure: Failure) -> None:
        print("noticed failure", failure.type.__name__, flush=True)
