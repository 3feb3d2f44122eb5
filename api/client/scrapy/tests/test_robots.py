"""Tests of which middleware enforces a postponed robots.txt."""

import unittest

from scrapy.downloadermiddlewares.robotstxt import RobotsTxtMiddleware
from scrapy.settings import Settings

from egressfleet_scrapy._settings import robots_middleware

BUILT_IN = "scrapy.downloadermiddlewares.robotstxt.RobotsTxtMiddleware"


class OwnRobotsMiddleware(RobotsTxtMiddleware):
    """A project's replacement, which may have other rules than Scrapy's."""


class RobotsMiddlewareTest(unittest.TestCase):
    def test_finds_the_subclass_that_replaces_scrapys(self) -> None:
        middlewares = {BUILT_IN: None, f"{__name__}.OwnRobotsMiddleware": 100}
        settings = Settings({"ROBOTSTXT_OBEY": True, "DOWNLOADER_MIDDLEWARES": middlewares})
        self.assertIs(robots_middleware(settings), OwnRobotsMiddleware)
