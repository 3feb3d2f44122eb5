"""Carries Scrapy's tunnels to the gateway, and reads the gateway's response to CONNECT on the way.

That response names the tunnel's exit, or says how long a site is paused, and Scrapy discards it. Asking the gateway
afterwards would not do: by then it may have restarted or moved a sticky id, or another gateway may answer.

The relay only copies bytes. TLS stays between Scrapy and the site.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from scrapy.http import Headers
from twisted.internet.endpoints import TCP4ClientEndpoint, connectProtocol
from twisted.internet.protocol import Protocol
from w3lib.http import headers_raw_to_dict

from ._headers import FAIL_ON_PAUSE, exit_of, proxy_status
from ._reactor import reactor

# The gateway gives each tunnel the next exit, but other clients take turns too, and there may be only one exit.
MAX_CONNECTS = 6
MAX_HEAD = 64 * 1024  # bytes

_END_OF_HEAD = b"\r\n\r\n"


@dataclass(frozen=True)
class Route:
    """What downloads must have in common to use the same tunnel."""

    host: str
    port: int
    login: bytes | None = field(repr=False)  # for the gateway
    bind_address: tuple[str, int] | None = None
    fail_on_pause: bool = False


@dataclass(eq=False)
class Tunnel:
    """A tunnel that Scrapy may open, and what the relay has learned about it."""

    route: Route
    key: bytes = field(repr=False)  # Scrapy's login at the relay
    avoid: Collection[str]  # exits
    connection: ScrapySide | None = None
    connect_headers: Headers = field(default_factory=Headers)  # of the gateway's response
    unreachable: bool = False  # the gateway gave no response, so nothing reached the site


class _Side(Protocol):
    """Reads one HTTP head, and passes on everything once it is joined to a peer."""

    def __init__(self) -> None:
        self._head = b""
        self._peer: _Side | None = None

    def head_received(self, head: bytes) -> None:
        """Handles the head, with whatever arrived together with it."""
        raise NotImplementedError

    def dataReceived(self, data: bytes) -> None:
        if self._peer:
            self._peer.transport.write(data)
            return
        if _END_OF_HEAD in self._head or len(self._head) + len(data) > MAX_HEAD:
            self.hang_up()
            return
        self._head += data
        if _END_OF_HEAD in self._head:
            self.head_received(self._head)

    def join(self, peer: _Side) -> None:
        self._peer = peer
        self.transport.setTcpNoDelay(True)
        self.transport.registerProducer(peer.transport, streaming=True)  # or a fast sender would fill the memory

    def hang_up(self) -> None:
        """Closes the connection once everything is written."""
        if self.transport:
            self.transport.unregisterProducer()
            self.transport.loseConnection()


class ScrapySide(_Side):
    """A connection to the relay. Any local process can make one, so it must present the key of a tunnel."""

    _tunnel: Tunnel  # set once the key is accepted

    def __init__(
        self, gateway: tuple[str, int], find: Callable[[bytes], Tunnel | None], on_close: Callable[[Tunnel], None]
    ) -> None:
        super().__init__()
        self._gateway = gateway
        self._find = find
        self._on_close = on_close
        self._upstream: _GatewaySide | None = None
        self._connects = 0

    def head_received(self, head: bytes) -> None:
        tunnel = self._find(_headers_of(head).get("Proxy-Authorization"))
        if tunnel is None:
            self._refuse(b"407 Proxy Authentication Required")
            return
        # Twisted reconnects if a pooled connection fails. With two connections, the exit would be in doubt.
        if tunnel.connection:
            tunnel.connection.close()
        tunnel.connection = self
        tunnel.connect_headers = Headers()
        self._tunnel = tunnel
        self._connect()

    def _connect(self) -> None:
        upstream = _GatewaySide(self)
        self._upstream = upstream
        self._connects += 1
        endpoint = TCP4ClientEndpoint(reactor(), *self._gateway, bindAddress=self._tunnel.route.bind_address)
        connecting = connectProtocol(endpoint, upstream)
        connecting.addCallbacks(self._send_connect, lambda _: self.gateway_left(upstream))

    def _send_connect(self, upstream: _GatewaySide) -> None:
        if upstream is not self._upstream:  # Scrapy has given up
            upstream.hang_up()
            return
        route = self._tunnel.route
        host = f"[{route.host}]" if ":" in route.host else route.host
        lines = [f"CONNECT {host}:{route.port} HTTP/1.1".encode(), f"Host: {host}:{route.port}".encode()]
        if route.login:
            lines.append(b"Proxy-Authorization: " + route.login)
        if route.fail_on_pause:
            lines.append(b"Proxy-Connection: " + FAIL_ON_PAUSE)
        if self._tunnel.avoid:  # an intercepted tunnel of a run would not name its exit otherwise
            lines.append(b"Proxy-Connection: name-exit")
        upstream.transport.write(b"\r\n".join(lines) + _END_OF_HEAD)

    def gateway_answered(self, upstream: _GatewaySide, head: bytes) -> None:
        headers = _headers_of(head)
        if exit_of(proxy_status(headers)) in self._tunnel.avoid and self._connects < MAX_CONNECTS:
            self._connect()
            upstream.hang_up()
            return
        self._tunnel.connect_headers = headers
        self.join(upstream)
        upstream.join(self)
        self.transport.write(head)

    def gateway_left(self, upstream: _GatewaySide) -> None:
        if upstream is not self._upstream:
            return
        if self._peer is None:
            self._tunnel.unreachable = True
            # Scrapy does not notice a hang-up during CONNECT, and would wait for DOWNLOAD_TIMEOUT.
            self._refuse(b"502 Cannot connect to the gateway")
        self.close()

    def _refuse(self, status: bytes) -> None:
        self.transport.write(b"HTTP/1.1 " + status + _END_OF_HEAD)
        self.hang_up()

    def connectionLost(self, reason: object = None) -> None:
        self.close()

    def close(self) -> None:
        upstream = self._upstream
        if upstream is None:
            return
        self._upstream = None
        upstream.hang_up()
        self.hang_up()
        self._tunnel.connection = None
        self._on_close(self._tunnel)


class _GatewaySide(_Side):
    def __init__(self, client: ScrapySide) -> None:
        super().__init__()
        self._client = client

    def head_received(self, head: bytes) -> None:
        self._client.gateway_answered(self, head)

    def connectionLost(self, reason: object = None) -> None:
        self._client.gateway_left(self)


def _headers_of(head: bytes) -> Headers:
    fields = head.partition(_END_OF_HEAD)[0].partition(b"\r\n")[2]
    return Headers(headers_raw_to_dict(fields))
