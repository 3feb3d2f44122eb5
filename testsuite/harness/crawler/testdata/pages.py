"""Fetches pages with Scrapy's default retries: pages.py URL...

SETTINGS in the environment has further Scrapy settings as JSON. The spider follows a response's headers Next, and
prints a line of JSON for each response that reaches it. crawler.Spider reads those.
"""

import json
import os
import sys
from collections.abc import AsyncIterator, Iterator
from functools import partialmethod
from importlib import import_module

import scrapy
from scrapy.crawler import CrawlerProcess
from scrapy.exceptions import IgnoreRequest
from scrapy.http import Response
from twisted.python.failure import Failure


class SkipOnReturn:
    """A downloader middleware that drops /drop and answers /answer, but only when it sees them again."""

    def process_request(self, request: scrapy.Request, spider: scrapy.Spider | None = None) -> Response | None:
        is_back = request.meta.get("seen", False)
        request.meta["seen"] = True
        if is_back and request.url.endswith("/drop"):
            raise IgnoreRequest
        if is_back and request.url.endswith("/answer"):
            return Response(request.url)
        return None


class PagesSpider(scrapy.Spider):
    name = "pages"

    async def start(self) -> AsyncIterator[scrapy.Request]:  # since Scrapy 2.13
        for request in self.start_requests():
            yield request

    def start_requests(self) -> Iterator[scrapy.Request]:
        for url in sys.argv[1:]:
            method = self.settings.get("TEST_METHOD", "GET")
            yield scrapy.Request(url, method=method, meta=self.settings.getdict("TEST_META"), errback=self.failed)

    def failed(self, failure: Failure) -> Failure:
        print("errback", failure.type.__name__, flush=True)
        return failure

    def is_ban(self, response: Response) -> bool:
        if response.body == b"break is_ban":
            raise LookupError
        return b"CAPTCHA" in response.body or response.headers.get("Location") == b"/captcha"

    def parse(self, response: Response) -> Iterator[scrapy.Request]:
        page = {
            "url": response.url,
            "status": response.status,
            "body": response.body.decode(),
            "exit": response.meta.get("egressfleet_exit"),
            "request": repr((response.meta, response.request.headers)),
        }
        print("page", json.dumps(page), flush=True)
        for path in response.headers.getlist("Next"):
            yield response.follow(path.decode(), meta=self.settings.getdict("TEST_META"))


if __name__ == "__main__":
    # For its first cookie, Scrapy would download the public suffix list.
    extractor = import_module("tldextract").TLDExtract
    extractor.__init__ = partialmethod(extractor.__init__, suffix_list_urls=(), cache_dir=None)

    settings = {"TELNETCONSOLE_ENABLED": False, "HTTPERROR_ALLOW_ALL": True, **json.loads(os.environ["SETTINGS"])}
    process = CrawlerProcess(settings)
    failures: list[Failure] = []
    process.crawl(PagesSpider).addErrback(failures.append)
    if not failures:
        process.start()
    for failure in failures:
        failure.raiseException()
