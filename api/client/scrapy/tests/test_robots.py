"""Tests of which middleware enforces a postponed robots.txt."""

import unittest

from scrapy.downloadermiddlewares.robotstxt import RobotsTxtMiddleware
from scrapy.exceptions import IgnoreRequest
from scrapy.settings import Settings

from egressfleet_scrapy._settings import robots_middleware

BUILT_IN = "scrapy.downloadermiddlewares.robotstxt.RobotsTxtMiddleware"


class OwnRobotsMiddleware(RobotsTxtMiddleware):
    """A project's replacement, which may have other rules than Scrapy's."""


class StrictRobotsMiddleware(RobotsTxtMiddleware):
    def process_request_2(self, *args: object) -> None:
        raise IgnoreRequest


class RobotsMiddlewareTest(unittest.TestCase):
    def test_finds_the_subclass_that_replaces_scrapys(self) -> None:
        middlewares = {BUILT_IN: None, f"{__name__}.OwnRobotsMiddleware": 100}
        settings = Settings({"ROBOTSTXT_OBEY": True, "DOWNLOADER_MIDDLEWARES": middlewares})
        self.assertIs(robots_middleware(settings), OwnRobotsMiddleware)

    def test_leaves_alone_a_subclass_that_may_forbid_everything_without_the_file(self) -> None:
        middlewares = {BUILT_IN: None, f"{__name__}.StrictRobotsMiddleware": 100}
        self.assertIsNone(robots_middleware(Settings({"ROBOTSTXT_OBEY": True, "DOWNLOADER_MIDDLEWARES": middlewares})))
