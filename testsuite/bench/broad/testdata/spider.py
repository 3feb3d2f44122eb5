"""Fetches the URLs of urls.txt, with Scrapy's settings for a broad crawl."""

from collections.abc import Iterator
from pathlib import Path

import scrapy
from scrapy.http import Response


class Broad(scrapy.Spider):
    name = "broad"
    custom_settings = {"CONCURRENT_REQUESTS": 100, "LOG_ENABLED": False, "TELNETCONSOLE_ENABLED": False}
    start_urls = Path("urls.txt").read_text().split()

    def parse(self, response: Response) -> Iterator[dict[str, str]]:
        yield {"url": response.meta.get("redirect_urls", [response.url])[0]}
