"""Prints the pages that Scrapy gets. Usage: scrapy runspider lenient_spider.py -a urls="URL URL" """

from scrapy import Spider
from scrapy.http import Response


class LenientSpider(Spider):
    name = "lenient"
    custom_settings = {"LOG_LEVEL": "WARNING", "TELNETCONSOLE_ENABLED": False}

    def __init__(self, urls: str) -> None:
        super().__init__()
        self.start_urls = urls.split()

    def parse(self, response: Response) -> None:
        print(response.text, end="")
