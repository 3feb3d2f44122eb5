"""Crawls with Scrapy's defaults and a JOBDIR. Usage: resuming_spider.py alone|middleware FEED FIRST-URL URL..."""

import sys
from typing import Iterator

from scrapy import Request, Spider
from scrapy.crawler import CrawlerProcess
from scrapy.http import Response


class ResumingSpider(Spider):
    name = "resuming"
    start_urls = sys.argv[3:4]

    def parse(self, response: Response) -> Iterator[Request]:
        """Scrapy drops these as duplicates when it resumes, so a page that it has not saved is lost."""
        for url in sys.argv[4:]:
            yield Request(url, self.parse_page)

    def parse_page(self, response: Response) -> dict[str, str]:
        print("got a page", flush=True)
        return {"url": response.url}


middlewares = {"egressfleet_scrapy.GatewayMiddleware": 610} if sys.argv[1] == "middleware" else {}
feeds = {sys.argv[2]: {"format": "json"}}
process = CrawlerProcess({"DOWNLOADER_MIDDLEWARES": middlewares, "FEEDS": feeds, "JOBDIR": "job", "LOG_LEVEL": "INFO"})
process.crawl(ResumingSpider)
process.start()
