// Package keepalive makes a client notice a connection that has died without a word, as all do when this machine joins
// another network.
//
// A request's timeout is not enough. With HTTP/2 it ends only one stream, and each retry uses the same connection until
// the kernel gives up, after about 15 minutes. With HTTP/1 it closes the connection, but each retry takes another dead
// one from the pool. So HTTP/2 connections get pings, and idle HTTP/1 connections get TCP's probes. A server answers
// both however slow its response is.
package keepalive

import (
	"net"
	"net/http"
	"time"
)

// A connection is tested after it has been silent for quietTime, and closed if it then stays silent for answerTime.
const (
	quietTime  = 10 * time.Second
	answerTime = 10 * time.Second
	tcpProbes  = 5
)

// Dialer returns a dialer whose connections are probed while they are idle.
func Dialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{
		Timeout: timeout,
		KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: quietTime, Interval: answerTime / tcpProbes, Count: tcpProbes,
		},
	}
}

// Enable gives a transport a Dialer and HTTP/2 with pings.
func Enable(transport *http.Transport, dialTimeout time.Duration) {
	transport.DialContext = Dialer(dialTimeout).DialContext
	transport.ForceAttemptHTTP2 = true // a dialer would otherwise turn it off
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: quietTime, PingTimeout: answerTime}
}
