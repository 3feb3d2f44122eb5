"""Tests of which responses count as evidence of a ban."""

import asyncio
import unittest
from unittest.mock import AsyncMock, Mock, patch

from scrapy import Request
from scrapy.http import Headers, Response
from scrapy.settings import Settings

from egressfleet_scrapy._bans import ROUNDS_TO_BAN
from egressfleet_scrapy._feedback import Feedback
from egressfleet_scrapy._gateway import Gateway
from egressfleet_scrapy._middleware import GatewayMiddleware, _Attempt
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


def is_repeated_after_refusal(signature_input: str) -> bool:
    """Passes a 403 through the middleware. It has come through a tunnel, whose requests the gateway cannot read."""
    settings = Settings({"EGRESSFLEET_GATEWAY": "http://127.0.0.1:1"})
    with patch("egressfleet_scrapy._middleware.check_order"):
        middleware = GatewayMiddleware(Mock(settings=settings))
    request = Request("https://shop.test/", headers={"Signature-Input": signature_input})
    response = Response(request.url, status=403)
    tunnel = Mock(connect_headers=Headers({"Proxy-Status": 'egressfleet; next-hop="a"'}))
    middleware._attempts[request] = _Attempt(skips_cache=False, tunnel=tunnel)
    with patch.object(Feedback, "site_answered", return_value=[]):
        middleware._response_downloaded(request, response)
    with patch("egressfleet_scrapy._middleware.get_retry_request") as retry:
        asyncio.run(middleware.process_response(request, response))
    return retry.called


def handle(status: int, parameters: str, **settings: object) -> tuple[list[str], bool]:
    """Passes on a response from a tunnel. Returns the kinds of its reports, and whether the middleware repeats it."""
    settings["EGRESSFLEET_GATEWAY"] = "http://127.0.0.1:1"
    crawler = Mock(settings=Settings(settings), spider=None)
    with patch("egressfleet_scrapy._middleware.check_order"):
        middleware = GatewayMiddleware(crawler)
    request = Request("https://shop.test/")
    forged = {"Proxy-Status": f'egressfleet; next-hop="a"; pause-status="{status}"'}
    response = Response(request.url, status=status, headers=forged)
    tunnel = Mock(connect_headers=Headers({"Proxy-Status": f'egressfleet; next-hop="a"{parameters}'}))
    middleware._attempts[request] = _Attempt(skips_cache=False, tunnel=tunnel)
    report = AsyncMock(return_value=True)
    report_at_once = patch("egressfleet_scrapy._feedback.deferred_from_coro", side_effect=asyncio.run)
    no_statistics = patch("egressfleet_scrapy._feedback.FailureReporter.add")
    with patch.object(Gateway, "report", report), report_at_once, no_statistics:
        middleware._response_downloaded(request, response)
    middleware._attempts[request].reports.clear()  # they have ended
    with patch("egressfleet_scrapy._middleware.get_retry_request") as retry:
        asyncio.run(middleware.process_response(request, response))
    return [call.args[0] for call in report.call_args_list], retry.called


class PauseStatusTest(unittest.TestCase):
    def test_reports_a_status_of_the_rule_as_a_rate_limit(self) -> None:
        self.assertEqual(handle(503, '; pause-status="503 509"'), (["rateLimited"], False))  # Scrapy repeats a 503

    def test_ignores_other_statuses_and_the_header_of_the_site(self) -> None:
        self.assertEqual(handle(503, ""), ([], False))
        self.assertEqual(handle(500, '; pause-status="503"'), ([], False))

    def test_prefers_the_rule_to_the_ban_status(self) -> None:
        self.assertEqual(handle(403, '; pause-status="403"'), (["rateLimited"], True))

    def test_repeats_the_request_only_if_scrapy_would_after_a_429(self) -> None:
        parameters = '; pause-status="503 509"'
        self.assertEqual(handle(509, parameters), (["rateLimited"], True))
        self.assertEqual(handle(509, parameters, RETRY_HTTP_CODES=[500]), (["rateLimited"], False))
        self.assertEqual(handle(509, parameters, RETRY_ENABLED=False), (["rateLimited"], False))


class FeedbackTest(unittest.TestCase):
    def test_bans_nobody_if_the_other_exit_gets_a_server_error(self) -> None:
        self.assertEqual(count_bans(("a", 403), ("b", 500)), 0)

    def test_bans_if_the_page_is_served_after_a_server_error(self) -> None:
        self.assertEqual(count_bans(("a", 403), ("b", 500), ("b", 200)), 1)

    def test_reports_a_site_error_only_from_inside_an_open_tunnel(self) -> None:
        for status, gateway_reads, is_reported in (
            ('egressfleet; next-hop="a"', False, True),
            ('egressfleet; next-hop="a"', True, False),
            ('egressfleet; error=connection_timeout; next-hop="a"', False, False),
            ("", False, False),  # the gateway has not answered CONNECT
        ):
            with self.subTest(status=status, gateway_reads=gateway_reads):
                gateway = Mock(reads=Mock(return_value=gateway_reads))
                feedback = Feedback(crawler=Mock(), gateway=gateway, pauses=Pauses(), tunnels=Mock())
                with patch("egressfleet_scrapy._feedback.FailureReporter.add") as add:
                    feedback.site_failed(Request("https://shop.test/"), status)
                self.assertEqual(add.called, is_reported)

    def test_bans_nobody_for_a_signed_request(self) -> None:
        self.assertEqual(count_bans(("a", 403), ("b", 200), parameters="; signed"), 0)

    def test_does_not_repeat_a_refused_request_that_the_spider_has_signed(self) -> None:
        self.assertFalse(is_repeated_after_refusal('sig1=("@authority");tag="web-bot-auth"'))
        self.assertTrue(is_repeated_after_refusal('sig1=("@authority");tag="payments"'))

    def test_turns_off_retries_if_the_site_hangs_up_on_a_signed_request(self) -> None:
        settings = Settings({"EGRESSFLEET_GATEWAY": "http://tls-intercept:x@127.0.0.1:1"})
        for parameters, is_final in (("; signed", True), ("", False)):
            with patch("egressfleet_scrapy._middleware.check_order"):
                middleware = GatewayMiddleware(Mock(settings=settings))
            request = Request("https://shop.test/")
            status = f'egressfleet; error=connection_terminated{parameters}; details="none; signed; none"'
            response = Response(request.url, status=502, headers={"Proxy-Status": status})
            middleware._attempts[request] = _Attempt(skips_cache=False)
            with patch.object(Feedback, "gateway_failed", return_value=False):
                middleware._response_downloaded(request, response)
            asyncio.run(middleware.process_response(request, response))
            self.assertEqual(request.meta.get("dont_retry", False), is_final)
