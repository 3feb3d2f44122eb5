package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"
)

// maxStreams limits the concurrent requests of one HTTP/2 connection, which counts once against the
// connection limits. RFC 9113, section 6.5.2, recommends no less.
const maxStreams = 100

// newTunnelServer returns the server for the requests inside intercepted tunnels.
func newTunnelServer(g *Gateway) *http.Server {
	server := g.newServer(func(w http.ResponseWriter, req *http.Request) {
		c := interceptionFrom(req.Context()).client
		if req.ProtoMajor == 1 {
			c.idle.set(time.Time{}) // a pipelined request arrives without a read or a change of state
		}
		g.plain.serve(w, req, protocolIntercepted, c, g.admitIntercepted)
	})
	server.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: maxStreams, WriteByteTimeout: server.IdleTimeout}
	server.ErrorLog = log.New(panicsOnly{server.ErrorLog.Writer()}, "", 0)
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, interceptionKey{}, interceptionOf(conn))
	}
	server.ConnState = func(conn net.Conn, state http.ConnState) {
		var idleSince time.Time
		if state == http.StateIdle {
			idleSince = time.Now()
		}
		interceptionOf(conn).client.idle.set(idleSince)
	}
	return server
}

type interceptionKey struct{}

func interceptionFrom(ctx context.Context) *interception {
	t, _ := ctx.Value(interceptionKey{}).(*interception)
	return t
}

// interceptionOf returns the tunnel of a *tunnelConn, or of TLS on one.
func interceptionOf(conn net.Conn) *interception {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	c, _ := conn.(*tunnelConn)
	return c.tunnel
}

// panicsOnly drops the server's complaints about clients, some of which quote what was sent.
type panicsOnly struct{ log io.Writer }

func (w panicsOnly) Write(message []byte) (int, error) {
	if bytes.HasPrefix(message, []byte("http: panic")) || bytes.HasPrefix(message, []byte("http2: panic")) {
		return w.log.Write(message)
	}
	return len(message), nil
}

// handover is a listener for connections that are already open.
type handover struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newHandover() *handover {
	return &handover{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// pass gives conn to Accept, or closes it if h is closed.
func (h *handover) pass(conn net.Conn) {
	select {
	case h.conns <- conn:
	case <-h.closed:
		_ = conn.Close()
	}
}

func (h *handover) Accept() (net.Conn, error) {
	select {
	case conn := <-h.conns:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *handover) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

func (*handover) Addr() net.Addr { return new(net.TCPAddr) }
