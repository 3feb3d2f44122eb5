"""Crawls with Scrapy: spider.py keep-alive|close|verify CHAIN...

crawler.Client describes the arguments and the output.
"""

import sys
from collections.abc import Iterator

import scrapy
from scrapy.crawler import CrawlerProcess
from scrapy.http import TextResponse
from twisted.python.failure import Failure


class ChainSpider(scrapy.Spider):
    name = "chains"

    def start_requests(self) -> Iterator[scrapy.Request]:
        for chain in sys.argv[2:]:
            yield self.request(chain, 0)

    def request(self, chain: str, page: int) -> scrapy.Request:
        headers = {"Connection": "close"} if sys.argv[1] == "close" else {}
        return scrapy.Request(
            f"{chain}/{page}", self.got, errback=self.lost, headers=headers, cb_kwargs={"chain": chain, "page": page}
        )

    def got(self, response: TextResponse, chain: str, page: int) -> Iterator[scrapy.Request]:
        if response.text == "last":
            print("done", flush=True)
        elif response.text == "more":
            yield self.request(chain, page + 1)

    def lost(self, failure: Failure) -> Iterator[scrapy.Request]:
        request: scrapy.Request = getattr(failure, "request")  # Scrapy adds it to Twisted's class
        print(f"lost {request.url} {failure.value!r}", flush=True)
        yield self.request(request.cb_kwargs["chain"], request.cb_kwargs["page"] + 1)


if __name__ == "__main__":
    print(f"version {scrapy.__version__}", flush=True)
    settings = {"RETRY_ENABLED": False, "TELNETCONSOLE_ENABLED": False, "LOG_LEVEL": "ERROR"}
    # Scrapy does not notice if its proxy dies during a CONNECT, and by default waits for longer than the tests do.
    settings["DOWNLOAD_TIMEOUT"] = 90
    if sys.argv[1] == "verify":  # by default, Scrapy accepts any certificate
        settings["DOWNLOADER_CLIENTCONTEXTFACTORY"] = "scrapy.core.downloader.contextfactory.BrowserLikeContextFactory"
    process = CrawlerProcess(settings)
    process.crawl(ChainSpider)
    process.start()
