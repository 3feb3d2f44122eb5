"""Tests of the decisions that need no gateway. `make test-scrapy` runs them."""

import traceback
import unittest
from base64 import b64decode
from email.utils import formatdate
from time import time
from unittest.mock import patch

from scrapy.http import Headers

from egressfleet_scrapy._bans import BanWatch
from egressfleet_scrapy._gateway import Gateway
from egressfleet_scrapy._headers import details_of, exit_of, is_delayed, is_pause, proxy_status, retry_after, rule_of


class RuleTest(unittest.TestCase):
    def test_reads_the_rule_only_from_the_parameters_of_an_error(self) -> None:
        for status, want in {
            'egressfleet; error=http_request_denied; rule=robots; details="no"': "robots",
            'egressfleet; error=destination_unavailable; details="for /a; rule=deny"': None,
            'egressfleet; next-hop="a; rule=deny"': None,
        }.items():
            with self.subTest(status):
                self.assertEqual(rule_of(status), want)

    def test_reads_a_delay_only_from_the_parameters(self) -> None:
        self.assertTrue(is_delayed('egressfleet; error=http_request_denied; delayed; details="late"'))
        self.assertFalse(is_delayed('egressfleet; error=http_request_denied; details="for /a; delayed; b"'))

    def test_reads_a_pause_only_from_the_parameters(self) -> None:
        self.assertTrue(is_pause('egressfleet; error=http_request_denied; paused; details="server errors"'))
        self.assertFalse(is_pause('egressfleet; error=http_request_denied; details="for /a; paused; b"'))

    def test_unquotes_the_details(self) -> None:
        self.assertEqual(details_of(r'egressfleet; error=x; details="the rule \"a\\b\""'), r'the rule "a\b"')


class BanWatchTest(unittest.TestCase):
    def setUp(self) -> None:
        self.watch = BanWatch()

    def refuse(self, host: str = "shop") -> dict[str, str]:
        return {"a": self.watch.refused(host, "a", "status of a")}

    def play_round(self, host: str = "shop") -> list[str]:
        return self.watch.served(host, "b", self.refuse(host))

    def test_bans_after_three_rounds(self) -> None:
        self.assertEqual([self.play_round() for _ in range(4)], [[], [], ["status of a"], []])

    def test_counts_each_host_alone(self) -> None:
        self.assertEqual([self.play_round(host) for host in ("shop", "news", "shop", "news")], [[]] * 4)

    def test_starts_again_when_the_exit_is_served(self) -> None:
        for _ in range(3):
            self.assertEqual([self.play_round(), self.play_round()], [[], []])
            self.watch.served("shop", "a", {})

    def test_bans_nobody_after_a_moment_of_refusing_everyone(self) -> None:
        pages = [self.refuse() for _ in range(10)]
        self.assertEqual([self.watch.served("shop", "b", page) for page in pages], [[]] * 10)

    def test_ignores_a_refusal_from_before_the_exit_was_served(self) -> None:
        late = self.refuse()
        self.watch.served("shop", "a", {})
        self.play_round()
        self.play_round()
        self.assertEqual(self.watch.served("shop", "b", late), [])

    def test_takes_no_exit_as_a_witness_against_itself(self) -> None:
        self.assertEqual([self.watch.served("shop", "a", self.refuse()) for _ in range(5)], [[]] * 5)


class HeadersTest(unittest.TestCase):
    def test_retry_after(self) -> None:
        for text, seconds in {
            "30": 30, " 1.5 ": 1.5, "9" * 400: 900, "": 0, "-1": 0, "nan": 0, "soon": 0, "\xff": 0,
            "Sun, 06 Nov 1994 08:50:07 GMT": 30,
            "Sunday, 06-Nov-94 08:50:07 GMT": 30,
            "Sun, 06 Nov 1994 08:00:00 GMT": 0,
            "Sun, 06 Nov 99999999999 08:00:00 GMT": 0,
        }.items():
            with self.subTest(text):
                headers = Headers({"Retry-After": text, "Date": "Sun, 06 Nov 1994 08:49:37 GMT"})
                self.assertEqual(retry_after(headers), seconds)

    def test_retry_after_uses_the_clock_without_a_date(self) -> None:
        self.assertEqual(retry_after(Headers({"Retry-After": formatdate(time() + 86400, usegmt=True)})), 900)

    def test_exit(self) -> None:
        for values, exit in [
            (['egressfleet; next-hop="default/a"; exit-ip="2001:db8::1"'], "2001:db8::1"),
            (['cdn; next-hop="origin"', 'egressfleet; next-hop="static-1f"'], "static-1f"),
            (['egressfleet; error=connection_refused; next-hop="default/a"'], None),
            (['cdn; next-hop="origin"'], None),
            ([], None),
        ]:
            with self.subTest(values):
                self.assertEqual(exit_of(proxy_status(Headers({"Proxy-Status": values}))), exit)


class GatewayTest(unittest.TestCase):
    def test_login(self) -> None:
        for login, sticky, want in [
            ("pool-a,session-7:a%2Fb@", True, b"pool-a,session-7:a/b"),
            ("pool-a,session-7:token@", False, b"pool-a:token"),
            ("session-7,tls-intercept:token@", True, b"session-7,tls-intercept:token"),
            ("session-7,tls-intercept:token@", False, b"tls-intercept:token"),
            (":token@", True, b":token"),
            ("pool-a@", True, b"pool-a:"),
            ("", True, b""),
        ]:
            with self.subTest(login):
                gateway = Gateway(f"http://{login}127.0.0.1:8888/\n")
                self.assertEqual(gateway.url, "http://127.0.0.1:8888")
                self.assertEqual(b64decode((gateway.login(sticky=sticky) or b"").removeprefix(b"Basic ")), want)

    def test_times_each_outage_from_its_own_start(self) -> None:
        gateway = Gateway("http://127.0.0.1:8888")
        with patch("egressfleet_scrapy._gateway.monotonic") as clock, self.assertLogs("egressfleet_scrapy"):
            clock.return_value = 1000
            self.assertTrue(gateway.note_outage(patience=180))
            clock.return_value = 1180
            self.assertFalse(gateway.note_outage(patience=180))
            gateway.note_response('egressfleet; next-hop="a"')
            self.assertTrue(gateway.note_outage(patience=180))

    def test_intercepts_only_if_the_user_name_asks(self) -> None:
        for login, want in {
            "tls-intercept": True, "pool-a,tls-intercept:token": True, "pool-a%2C%20tls-intercept": True,
            "pool-a": False, "session-tls-intercept": False, "pool-a:tls-intercept": False,
        }.items():
            with self.subTest(login):
                self.assertEqual(Gateway(f"http://{login}@127.0.0.1:8888").intercepts, want)

    def test_run_replaces_the_address_and_the_token_of_the_setting(self) -> None:
        for mode, setting, want_login in [
            ("intercept", None, None), ("tunnel", "http://127.0.0.1:4000", None),
            ("intercept", "http://pool-a:s3cret@gateway:8888", b"pool-a:"),
        ]:
            variables = {"EGRESSFLEET_RUN": mode, "EGRESSFLEET_GATEWAY": "http://127.0.0.1:4000"}
            with self.subTest(setting), patch.dict("os.environ", variables):
                gateway = Gateway(setting)
                self.assertEqual(gateway.address, ("127.0.0.1", 4000))
                self.assertEqual(gateway.intercepts, mode == "intercept")
                self.assertTrue(gateway.tunnels_stay)
                login = gateway.login(sticky=True)
                self.assertEqual(login and b64decode(login.removeprefix(b"Basic ")), want_login)

    def test_error_names_the_setting_and_not_the_token(self) -> None:
        for url in [
            None, "", 8888, "a:s3cret@gateway:8888", "socks5h://a:s3cret@gateway:8888", "https://a:s3cret@gateway:8888",
            "http://a:s3cret@gateway", "http://a:s3cret@:8888", "http://a:s3cret", "http://a:s3cret/x@gateway:8888",
            "http://a:s3cret@gateway:70000", "http://a:s3cret@[::1:8888", "http://a:s3cret@gateway:8888/v1",
        ]:
            with self.subTest(url):
                try:
                    Gateway(url)
                except ValueError as error:
                    self.assertRegex(str(error), "^EGRESSFLEET_GATEWAY .*; set it to")
                    self.assertNotIn("s3cret", traceback.format_exc())
                else:
                    self.fail("accepted")
