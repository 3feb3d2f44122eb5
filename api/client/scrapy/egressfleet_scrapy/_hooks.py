"""Calls to the hooks of Scrapy's own middlewares."""

from __future__ import annotations

from collections.abc import Callable
from inspect import Parameter, signature

from scrapy import Spider
from scrapy.crawler import Crawler


def spider_argument(hook: Callable[..., object], crawler: Crawler) -> tuple[Spider, ...]:
    """Returns the last argument of hook, if it needs one. Scrapy 2.14 has deprecated passing the spider."""
    spider = signature(hook).parameters.get("spider")
    is_required = spider is not None and spider.default is Parameter.empty
    return (crawler.spider,) if is_required else ()
