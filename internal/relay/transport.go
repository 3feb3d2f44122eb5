package relay

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/internal/http1/h1client"
)

const (
	maxIdleConns    = 128
	idleConnTimeout = 30 * time.Second
)

// Transport sends requests for http:// URLs straight to their sites, as the client wrote them.
type Transport struct {
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	mu   sync.Mutex
	idle []idleConn // longest idle first; some may have closed
}

type idleConn struct {
	*h1client.Conn
	addr   string
	expiry *time.Timer
}

// RoundTrip implements http.RoundTripper for a Forwarder.
//
// An idle connection may be closing, so a request that could not be repeated after that gets its own.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	host, err := httpguts.PunycodeHostPort(r.URL.Hostname())
	if err != nil {
		return nil, err
	}
	addr := net.JoinHostPort(host, cmp.Or(r.URL.Port(), "80"))
	if Repeatable(r) {
		if conn := t.take(addr); conn != nil {
			res, err := t.send(conn, addr, r)
			switch {
			case err == nil && RejectsConnection(res):
				_ = res.Body.Close()
			case !errors.Is(err, h1client.ErrNoResponse), r.Context().Err() != nil:
				return res, err
			}
		}
	}
	socket, err := t.Dial(r.Context(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return t.send(h1client.NewConn(socket), addr, r)
}

func (t *Transport) send(conn *h1client.Conn, addr string, r *http.Request) (*http.Response, error) {
	res, err := SendWhole(r.Context(), r, func(ctx context.Context, r *http.Request) (*http.Response, error) {
		return conn.Send(ctx, r, PathAndQuery(r))
	})
	if err != nil {
		return nil, err
	}
	OnEnd(res, func() {
		if Repeatable(r) && conn.Err() == nil {
			t.keep(conn, addr)
		} else {
			_ = conn.Close()
		}
	})
	return res, nil
}

func (t *Transport) keep(conn *h1client.Conn, addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.idle) == maxIdleConns {
		t.idle[0].expiry.Reset(0)
		t.idle = slices.Delete(t.idle, 0, 1)
	}
	expiry := time.AfterFunc(idleConnTimeout, func() { _ = conn.Close() })
	t.idle = append(t.idle, idleConn{Conn: conn, addr: addr, expiry: expiry})
}

// take returns an idle connection to addr, or nil.
func (t *Transport) take(addr string) *h1client.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, conn := range slices.Backward(t.idle) {
		if conn.addr != addr {
			continue
		}
		t.idle = slices.Delete(t.idle, i, i+1)
		if inTime := conn.expiry.Stop(); inTime && conn.Err() == nil {
			return conn.Conn
		}
	}
	return nil
}
