"""Tests of which responses count as evidence of a ban."""

import unittest
from unittest.mock import Mock, patch

from scrapy import Request
from scrapy.http import Response

from egressfleet_scrapy._bans import ROUNDS_TO_BAN
from egressfleet_scrapy._feedback import Feedback
from egressfleet_scrapy._pauses import Pauses
from egressfleet_scrapy._verdicts import Verdict


def count_bans(*attempts: tuple[str, int], parameters: str = "") -> int:
    """Fetches enough pages for a ban. Each has the same attempts, given as an exit and a status."""
    feedback = Feedback(crawler=Mock(), gateway=Mock(), pauses=Pauses(), tunnels=Mock())
    with patch("egressfleet_scrapy._feedback.deferred_from_coro", side_effect=lambda report: report.close()) as start:
        for page in range(ROUNDS_TO_BAN):
            request = Request(f"http://shop.test/{page}")
            for exit, status in attempts:
                verdict = Verdict.REFUSED if status == 403 else Verdict.PAGE
                response = Response(request.url, status=status)
                feedback.site_answered(request, response, verdict, f'egressfleet; next-hop="{exit}"{parameters}')
    return start.call_count


class FeedbackTest(unittest.TestCase):
    def test_bans_nobody_if_the_other_exit_gets_a_server_error(self) -> None:
        self.assertEqual(count_bans(("a", 403), ("b", 500)), 0)

    def test_bans_if_the_page_is_served_after_a_server_error(self) -> None:
        self.assertEqual(count_bans(("a", 403), ("b", 500), ("b", 200)), 1)

    def test_bans_nobody_for_a_signed_request(self) -> None:
        self.assertEqual(count_bans(("a", 403), ("b", 200), parameters="; signed"), 0)
