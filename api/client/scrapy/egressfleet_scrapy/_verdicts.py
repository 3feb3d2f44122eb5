"""Tells a page from a refusal."""

from __future__ import annotations

from enum import Enum, auto

from scrapy import Request
from scrapy.crawler import Crawler
from scrapy.downloadermiddlewares.httpcompression import HttpCompressionMiddleware
from scrapy.http import Response

from ._headers import is_gateway_error, pause_statuses, retry_after
from ._hooks import spider_argument
from ._settings import ban_status


class Verdict(Enum):
    PAGE = auto()  # including the site's ordinary errors, such as 404 and 500
    REFUSED = auto()
    RATE_LIMITED = auto()
    GATEWAY_ERROR = auto()


class Judge:
    def __init__(self, crawler: Crawler) -> None:
        self._crawler = crawler
        self._ban_status = ban_status(crawler.settings)
        compression = crawler.settings.getbool("COMPRESSION_ENABLED")
        self._decompressor = HttpCompressionMiddleware.from_crawler(crawler) if compression else None

    def verdict(self, request: Request, response: Response, proxy_status: str) -> Verdict:
        if is_gateway_error(proxy_status):
            return Verdict.GATEWAY_ERROR
        asks_for_pause = response.status == 503 and retry_after(response.headers) > 0
        if response.status in (429, *pause_statuses(proxy_status)) or asks_for_pause:
            return Verdict.RATE_LIMITED
        if response.status in self._ban_status:
            return Verdict.REFUSED
        if response.status == 304:  # it confirms a cached page, and is_ban would miss that page's content
            return Verdict.PAGE
        is_ban = getattr(self._crawler.spider, "is_ban", None)
        if is_ban and is_ban(self._decompressed(request, response)):
            return Verdict.REFUSED
        return Verdict.PAGE

    def _decompressed(self, request: Request, response: Response) -> Response:
        if self._decompressor is None or "Content-Encoding" not in response.headers:
            return response
        copy = response.copy()  # decompression changes the headers of its argument
        decompress = self._decompressor.process_response
        return decompress(request, copy, *spider_argument(decompress, self._crawler))
