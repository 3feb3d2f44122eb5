"""Decides which tunnel carries an HTTPS request.

Scrapy does not tell which pooled connection it used, but it never shares one between two proxy logins. So each tunnel
has its own login at the relay, its key, and is lent to one download at a time.
"""

from __future__ import annotations

import hmac
import sys
from base64 import b64encode
from collections.abc import Collection
from itertools import count
from secrets import token_bytes

from twisted.internet.interfaces import IListeningPort
from twisted.internet.protocol import Factory

from ._reactor import reactor
from ._relay import Route, ScrapySide, Tunnel

# Seconds until a closed tunnel's key is used again. Scrapy must have seen the close, or it would send into it.
KEY_REUSE_DELAY = 2
BACKLOG = 4096  # a broad crawl opens all of CONCURRENT_REQUESTS at once
FILES_PER_TUNNEL = 3  # Scrapy's socket, and the relay's two


def tunnel_capacity() -> int:
    """Returns how many tunnels fit in half of the process's file descriptors."""
    if sys.platform == "win32":
        files = 512  # the limit of select
    else:
        import resource

        files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        if files == resource.RLIM_INFINITY:
            return sys.maxsize
    return files // 2 // FILES_PER_TUNNEL


class Tunnels:
    def __init__(self, gateway: tuple[str, int], capacity: int) -> None:
        self._gateway = gateway
        self._capacity = capacity
        self._secret = token_bytes()
        self._listener: IListeningPort | None = None
        self._keys: set[bytes] = set()
        self._lent: dict[bytes, Tunnel] = {}
        self._idle: dict[Route, list[Tunnel]] = {}
        self._idle_order: dict[Tunnel, None] = {}  # the longest idle comes first
        self._retiring: set[Tunnel] = set()  # lent, and to be closed afterwards

    def relay_url(self) -> str:
        """Returns the relay's proxy URL. The first call starts the relay."""
        if self._listener is None:
            factory = Factory.forProtocol(lambda: ScrapySide(self._gateway, self._lent.get, self._closed))
            factory.noisy = False
            self._listener = reactor().listenTCP(0, factory, backlog=BACKLOG, interface="127.0.0.1")
        return f"http://127.0.0.1:{self._listener.getHost().port}"

    def lend(self, route: Route, avoid: Collection[str]) -> Tunnel:
        """Returns a tunnel for one download. One that must avoid exits is new, and is not used again."""
        if route in self._idle and not avoid:
            tunnel = self._idle[route][-1]
            self._remove_idle(tunnel)
        else:
            self._make_room()
            tunnel = Tunnel(route, self._new_key(route.host), avoid)
        self._lent[tunnel.key] = tunnel
        if avoid:
            self._retiring.add(tunnel)
        return tunnel

    def take_back(self, tunnel: Tunnel, *, failed: bool) -> None:
        must_close = failed or tunnel in self._retiring
        if must_close and tunnel.connection:
            tunnel.connection.close()
        self._retiring.discard(tunnel)
        del self._lent[tunnel.key]
        if tunnel.connection:
            self._idle.setdefault(tunnel.route, []).append(tunnel)
            self._idle_order[tunnel] = None
        else:
            self._free_key(tunnel)

    def replace(self, host: str) -> None:
        """Closes the idle tunnels to host now, and the others after their responses."""
        self._retiring.update(tunnel for tunnel in self._lent.values() if tunnel.route.host == host)
        for route in list(self._idle):
            if route.host == host:
                self._close_idle(route)

    def close(self) -> None:
        for route in list(self._idle):
            self._close_idle(route)
        if self._listener:
            self._listener.stopListening()

    def _make_room(self) -> None:
        """Scrapy keeps each host's connections for minutes, so a crawl of many hosts would run out of descriptors."""
        if len(self._lent) + len(self._idle_order) < self._capacity:
            return
        longest_idle = next(iter(self._idle_order), None)
        if longest_idle and longest_idle.connection:
            longest_idle.connection.close()

    def _close_idle(self, route: Route) -> None:
        for tunnel in list(self._idle[route]):
            if tunnel.connection:
                tunnel.connection.close()

    def _closed(self, tunnel: Tunnel) -> None:
        if tunnel.key not in self._lent:
            self._remove_idle(tunnel)
            self._free_key(tunnel)

    def _remove_idle(self, tunnel: Tunnel) -> None:
        del self._idle_order[tunnel]
        self._idle[tunnel.route].remove(tunnel)
        if not self._idle[tunnel.route]:
            del self._idle[tunnel.route]

    def _new_key(self, host: str) -> bytes:
        """Returns host's first free key. Random keys would leak memory: Twisted's pool never forgets a login."""
        digests = (hmac.digest(self._secret, f"{number} {host}".encode(), "sha256") for number in count())
        keys = (b"Basic " + b64encode(f"tunnel:{digest.hex()}".encode()) for digest in digests)
        key = next(key for key in keys if key not in self._keys)
        self._keys.add(key)
        return key

    def _free_key(self, tunnel: Tunnel) -> None:
        reactor().callLater(KEY_REUSE_DELAY, self._keys.remove, tunnel.key)
