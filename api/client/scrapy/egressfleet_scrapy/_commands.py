"""Scrapy's commands crawl and runspider, with the middlewares of _holding.

Scrapy's other hook, SCRAPY_SETTINGS_MODULE, would not do. With it, Scrapy no longer reads scrapy.cfg, and takes every
directory for a project, so that it cannot find the place for its cache outside one.
"""

from __future__ import annotations

from argparse import Namespace

from scrapy.commands import crawl, runspider
from scrapy.exceptions import UsageError
from scrapy.settings import Settings
from scrapy.utils.project import inside_project

# _holding explains these places. It is not imported here, so that Scrapy's other commands do not load it.
_MIDDLEWARES = {
    f"{__package__}._holding.HoldBack": -1_000_000,
    f"{__package__}._holding.Resend": 551,
    f"{__package__}._holding.HideParked": 1_000_000,
    f"{__package__}._holding.SkipDelay": 1_000_001,
}


class Crawl(crawl.Command):
    def process_options(self, args: list[str], opts: Namespace) -> None:
        # Scrapy ignores requires_project in a command from an entry point.
        if not inside_project():
            raise UsageError("crawl works only in a Scrapy project; change to its directory first", print_help=False)
        super().process_options(args, opts)
        _add_middlewares(self.settings)


class RunSpider(runspider.Command):
    def process_options(self, args: list[str], opts: Namespace) -> None:
        super().process_options(args, opts)
        _add_middlewares(self.settings)


def _add_middlewares(settings: Settings) -> None:
    """Extends Scrapy's own list, which a project, a spider or -s does not replace by setting DOWNLOADER_MIDDLEWARES."""
    name = "DOWNLOADER_MIDDLEWARES_BASE"
    settings.set(name, {**settings.getdict(name), **_MIDDLEWARES}, settings.getpriority(name))
