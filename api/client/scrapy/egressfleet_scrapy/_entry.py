"""The entry points through which "egressfleet run" replaces Scrapy's commands crawl and runspider.

Every command of every Scrapy under "egressfleet run" imports this module, and fails if that fails. So it uses nothing
that an old Python lacks, and gives an unsupported Scrapy its own commands back.
"""

import sys

import scrapy

if sys.version_info >= (3, 9) and (2, 8) <= scrapy.version_info[:2] < (3, 0):
    from ._commands import Crawl, RunSpider
else:
    from scrapy.commands.crawl import Command as Crawl  # type: ignore[no-redef]
    from scrapy.commands.runspider import Command as RunSpider  # type: ignore[no-redef]

__all__ = ["Crawl", "RunSpider"]
