"""Fetches the URLs of urls.txt, and prints how many pages have come from a history or from Scrapy's cache."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import scrapy
from scrapy.http import Response


class Shop(scrapy.Spider):
    name = "shop"
    custom_settings = {"LOG_LEVEL": "ERROR", "TELNETCONSOLE_ENABLED": False}
    from_disk = 0

    async def start(self) -> AsyncIterator[scrapy.Request]:  # since Scrapy 2.13
        for request in self.start_requests():
            yield request

    def start_requests(self) -> Iterator[scrapy.Request]:
        for url in Path("urls.txt").read_text().split():
            yield scrapy.Request(url)

    def parse(self, response: Response) -> Iterator[dict[str, str]]:
        if "cached" in response.flags or response.headers["Proxy-Status"].endswith(b"; resumed"):
            self.from_disk += 1
        yield {"url": response.url, "price": response.css(".price::text").get()}

    def closed(self, reason: str) -> None:
        print(f"<{self.from_disk} from disk>")
