"""Crawls URLs with Scrapy, and prints the bodies. Usage: pages_spider.py alone|middleware URL..."""

import sys

from scrapy import Spider
from scrapy.crawler import CrawlerProcess
from scrapy.http import Response


class PagesSpider(Spider):
    name = "pages"
    start_urls = sys.argv[2:]

    def parse(self, response: Response) -> None:
        print(response.text)


middlewares = {"egressfleet_scrapy.GatewayMiddleware": 610} if sys.argv[1] == "middleware" else {}
process = CrawlerProcess({"DOWNLOADER_MIDDLEWARES": middlewares, "LOG_LEVEL": "WARNING"})
process.crawl(PagesSpider)
process.start()
