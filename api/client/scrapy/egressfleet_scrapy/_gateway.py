"""The gateway's address, its login and its report route."""

from __future__ import annotations

import json
import logging
import os
from base64 import b64encode
from io import BytesIO
from time import monotonic
from urllib.parse import unquote, urlsplit
from urllib.request import proxy_bypass

from scrapy import Request
from scrapy.utils.defer import maybe_deferred_to_future
from scrapy.utils.httpobj import urlparse_cached
from twisted.internet.defer import Deferred
from twisted.web.client import Agent, FileBodyProducer, readBody
from twisted.web.http_headers import Headers

from ._headers import is_gateway_starting
from ._reactor import reactor

SETTING = "EGRESSFLEET_GATEWAY"
RUN_VARIABLE = "EGRESSFLEET_RUN"  # set by "egressfleet run", to "intercept" or "tunnel"
REPORT_TIMEOUT = 5  # seconds
RECONNECT_INTERVAL = 1  # seconds

logger = logging.getLogger("egressfleet_scrapy")


class Gateway:
    def __init__(self, url: object) -> None:
        run = os.environ.get(RUN_VARIABLE)
        if run:
            url = _url_of_run(url)
        if not url:
            raise _invalid("is not set")
        try:
            parts = urlsplit(str(url).strip())
            port = parts.port
        except ValueError:
            raise _invalid("has an invalid host or port") from None  # the cause may quote the token
        if parts.scheme != "http":
            raise _invalid("does not start with http://, and the middleware can use no other kind of proxy")
        if not parts.hostname or not port:
            raise _invalid("lacks a host or a port")
        if parts.path.strip("/") or parts.query or parts.fragment:
            raise _invalid("has text after the port")
        self.url = "http://" + parts.netloc.rpartition("@")[2]
        self.address = (parts.hostname, port)
        self._user = unquote(parts.username or "")
        self._token = unquote(parts.password or "")
        self.intercepts = run == "intercept" or "tls-intercept" in map(str.strip, self._user.split(","))
        self.tunnels_stay = bool(run) or not self.intercepts  # on one exit
        self._is_run = bool(run)
        self._warned: set[str] = set()
        self._down_since: float | None = None
        self._reconnect_at = 0.0

    def carries(self, request: Request) -> bool:
        """Reports whether request goes through the gateway.

        Only "egressfleet run" is known to have set no_proxy for this gateway. Scrapy's own HttpProxyMiddleware makes
        the same test, and so sends such a request directly.
        """
        url = urlparse_cached(request)
        if "proxy" in request.meta or url.scheme not in ("http", "https"):
            return False
        is_exempt = self._is_run and proxy_bypass(url.hostname or "")
        return not is_exempt

    def reads(self, request: Request) -> bool:
        """Reports whether the gateway sees the response to request, and so writes its Proxy-Status."""
        return self.intercepts or urlparse_cached(request).scheme == "http"

    async def is_gone(self) -> bool:
        """Tells the gateway's failure from a site's, since both can break a connection.

        Connecting would not show it: a load balancer or a container's port accepts, and then hangs up.
        """
        try:
            await self._call(b"GET")  # any status will do
        except Exception:
            return True
        return False

    def note_outage(self, patience: float) -> bool:
        """Notes that the gateway is down or starting, and returns whether that has lasted for less than patience."""
        now = monotonic()
        self._down_since = self._down_since or now
        self.warn_once(f"The gateway {self.url} is not available; requests wait for it for up to DOWNLOAD_TIMEOUT")
        if now - self._down_since >= patience:
            return False
        self._reconnect_at = now + RECONNECT_INTERVAL
        return True

    def note_response(self, proxy_status: str) -> None:
        if not is_gateway_starting(proxy_status):
            self._down_since = None

    def is_down(self) -> bool:
        return monotonic() < self._reconnect_at

    def login(self, *, sticky: bool) -> bytes | None:
        """Returns the value of Proxy-Authorization. Unless sticky is set, it omits the user name's sticky id."""
        user = ",".join(pair for pair in self._user.split(",") if sticky or not pair.strip().startswith("session-"))
        return b"Basic " + b64encode(f"{user}:{self._token}".encode()) if user or self._token else None

    async def report(self, kind: str, host: str, proxy_status: str, retry_after: float = 0, count: int = 0) -> bool:
        """Reports the exit that a Proxy-Status names, and returns whether the gateway accepted that.

        It bypasses Scrapy's downloader, where it would wait behind pages and show the token to other middlewares.
        """
        report: dict[str, str | float] = {"kind": kind, "domain": host, "proxy": proxy_status}
        if retry_after:
            report["retryAfter"] = retry_after
        if count:
            report["count"] = count
        try:
            status = await self._call(b"POST", FileBodyProducer(BytesIO(json.dumps(report).encode())))
        except Exception:
            problem = f"it gave no answer within {REPORT_TIMEOUT} s; check that it is running"
        else:
            if status == 200:
                return True
            if kind == "siteError" and status in (400, 422):
                self.warn_once(f"The gateway {self.url} is too old to count sites' errors inside HTTPS; upgrade it")
                return False
            problem = f"it answered {status}; " + {
                401: f"put a valid token in {SETTING}",
                403: f"put a token with the gateway scope in {SETTING}",
                404: "the exit is gone, or hidden from the token",
                429: "raise the token's requestsPerSecond",
            }.get(status, "check its log, and that it is of a release with site rules")
        self.warn_once(f"Cannot report to the gateway {self.url}: {problem}. The crawl goes on and obeys Retry-After")
        return False

    async def _call(self, method: bytes, body: FileBodyProducer | None = None) -> int:
        """Returns the status with which the report route answers."""
        headers = Headers({"Content-Type": ["application/json"]})
        if self._token:
            headers.addRawHeader("Authorization", f"Bearer {self._token}")
        url = f"{self.url}/v1/discovery/report".encode()
        sent: Deferred[int] = Agent(reactor()).request(method, url, headers, body)
        sent.addCallback(lambda response: readBody(response).addCallback(lambda _: response.code))
        status: int = await maybe_deferred_to_future(sent.addTimeout(REPORT_TIMEOUT, reactor()))
        return status

    def warn_once(self, message: str) -> None:
        if message not in self._warned:
            self._warned.add(message)
            logger.warning("%s", message)


def _url_of_run(setting: object) -> str:
    """Returns the proxy URL of "egressfleet run", with the user name of the project's own setting if it has one."""
    url = os.environ.get(SETTING, "")
    try:
        user = urlsplit(str(setting or "").strip()).username
    except ValueError:
        raise _invalid("has an invalid host or port") from None  # the cause may quote the token
    if setting and setting != url:
        logger.info('Using the gateway of "egressfleet run" in place of the address and the token in %s', SETTING)
    return url.replace("://", f"://{user}@", 1) if user else url


def _invalid(problem: str) -> ValueError:
    # Not NotConfigured, after which Scrapy would crawl without a proxy. The value may hold a token.
    return ValueError(
        f"{SETTING} {problem}; set it to the gateway's proxy URL, such as http://pool-shop:TOKEN@127.0.0.1:8888, "
        'or start the crawl with "egressfleet run"'
    )
