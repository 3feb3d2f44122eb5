"""Tests of the relay and its tunnels, on Twisted's reactor without sockets."""

import unittest
from dataclasses import replace
from typing import Any
from unittest.mock import patch

from twisted.internet.testing import MemoryReactorClock, StringTransport

from egressfleet_scrapy._headers import exit_of, proxy_status
from egressfleet_scrapy._relay import MAX_CONNECTS, MAX_HEAD, Route
from egressfleet_scrapy._tunnels import KEY_REUSE_DELAY, Tunnels

ROUTE = Route("shop.test", 443, b"Basic token", ("127.0.0.2", 0))


class Transport(StringTransport):
    def setTcpNoDelay(self, enabled: bool) -> None:
        pass

    def unregisterProducer(self) -> None:  # a socket allows this without a producer
        self.producer = None


def accept(factory: Any) -> tuple[Any, Transport]:
    protocol = factory.buildProtocol(None)
    transport = Transport()
    protocol.makeConnection(transport)
    return protocol, transport


class TunnelsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.reactor = MemoryReactorClock()
        patcher = patch("twisted.internet.reactor", self.reactor, create=True)
        patcher.start()
        self.addCleanup(patcher.stop)
        self.tunnels = Tunnels(("gateway.test", 8888), capacity=3)
        self.tunnels.relay_url()

    def send(self, data: bytes) -> Transport:
        protocol, transport = accept(self.reactor.tcpServers[0][1])
        protocol.dataReceived(data)
        return transport

    def connect(self, key: bytes) -> Transport:
        return self.send(b"CONNECT other.test:443 HTTP/1.1\r\nProxy-Authorization: " + key + b"\r\n\r\n")

    def answer(self, exit: str) -> Transport:
        protocol, transport = accept(self.reactor.tcpClients.pop()[2])
        for byte in f'HTTP/1.1 200 OK\r\nProxy-Status: egressfleet; next-hop="{exit}"\r\n\r\n'.encode():
            protocol.dataReceived(bytes([byte]))
        return transport

    def download(self, host: str) -> Transport:
        """Opens a tunnel, leaves it idle, and returns its connection to the gateway."""
        tunnel = self.tunnels.lend(replace(ROUTE, host=host), ())
        self.connect(tunnel.key)
        transport = self.answer("a")
        self.tunnels.take_back(tunnel, failed=False)
        return transport

    def test_closes_the_longest_idle_tunnel_at_its_capacity(self) -> None:
        transports = [self.download(host) for host in (ROUTE.host, "b.test", "c.test")]
        self.tunnels.take_back(self.tunnels.lend(ROUTE, ()), failed=False)
        transports.append(self.download("d.test"))
        self.assertEqual([transport.disconnecting for transport in transports], [False, True, False, False])

    def test_exceeds_its_capacity_rather_than_close_a_lent_tunnel(self) -> None:
        idle = self.download("b.test")
        lent = [self.connect(self.tunnels.lend(ROUTE, ()).key) for _ in range(5)]
        self.assertTrue(idle.disconnecting)
        self.assertFalse(any(transport.disconnecting for transport in lent))

    def test_listens_only_on_loopback(self) -> None:
        self.assertEqual(self.reactor.tcpServers[0][3], "127.0.0.1")

    def test_refuses_a_key_that_is_not_lent(self) -> None:
        returned = self.tunnels.lend(ROUTE, ())
        self.tunnels.lend(ROUTE, ())
        self.tunnels.take_back(returned, failed=False)
        for key in (b"", b"Basic token", returned.key):
            self.assertIn(b" 407 ", self.connect(key).value())
        self.assertEqual(self.reactor.tcpClients, [])

    def test_refuses_an_endless_head(self) -> None:
        self.assertTrue(self.send(b"x" * (MAX_HEAD + 1)).disconnecting)

    def test_connects_only_along_the_route_of_the_key(self) -> None:
        self.connect(self.tunnels.lend(ROUTE, ()).key)
        self.assertEqual(self.reactor.tcpClients[0][4], ROUTE.bind_address)
        self.assertEqual(
            self.answer("a").value(),
            b"CONNECT shop.test:443 HTTP/1.1\r\nHost: shop.test:443\r\nProxy-Authorization: Basic token\r\n\r\n",
        )

    def test_keeps_one_connection_for_each_key(self) -> None:
        tunnel = self.tunnels.lend(ROUTE, ())
        first = self.connect(tunnel.key)
        self.answer("a")
        self.connect(tunnel.key)
        self.answer("b")
        self.assertTrue(first.disconnecting)
        self.assertEqual(exit_of(proxy_status(tunnel.connect_headers)), "b")

    def test_takes_an_avoided_exit_in_the_end(self) -> None:
        self.connect(self.tunnels.lend(ROUTE, ["a"]).key)
        closed = [self.answer("a").disconnecting for _ in range(MAX_CONNECTS)]
        self.assertEqual(closed, [True] * (MAX_CONNECTS - 1) + [False])

    def test_reuses_a_key_only_after_a_delay(self) -> None:
        tunnel = self.tunnels.lend(ROUTE, ())
        self.tunnels.take_back(tunnel, failed=True)
        self.assertNotEqual(self.tunnels.lend(ROUTE, ()).key, tunnel.key)
        self.reactor.advance(KEY_REUSE_DELAY)
        self.assertEqual(self.tunnels.lend(ROUTE, ()).key, tunnel.key)
