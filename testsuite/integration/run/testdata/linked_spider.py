"""Is like linked.py, for Scrapy. Usage: scrapy runspider linked_spider.py -a url=URL"""

import hashlib
from collections.abc import Iterator
from urllib.parse import urlsplit

from scrapy import Request, Spider
from scrapy.http import Response


class LinkedSpider(Spider):
    name = "linked"
    custom_settings = {"LOG_LEVEL": "WARNING", "TELNETCONSOLE_ENABLED": False}

    def __init__(self, url: str) -> None:
        super().__init__()
        self.start_urls = [url]

    def parse(self, response: Response) -> Iterator[Request]:
        print(urlsplit(response.url).path, hashlib.sha256(response.body).hexdigest(), flush=True)
        yield from response.follow_all(css="a")
