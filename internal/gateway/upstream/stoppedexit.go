package upstream

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// closeDelimitedBody is the body of a response over TLS that ends with its connection. It fails with ErrLost if that
// end is the death of the exit.
//
// A site should announce the end with a close_notify. But so many do not that crypto/tls accepts a bare close, which is
// also what the kernel sends for a proxy that is killed. Only a proxy that still listens shows which one it was.
type closeDelimitedBody struct {
	io.ReadCloser
	socket      *meteredConn
	exitRefuses func() bool
}

// watchEnd gives resp, which has arrived over TLS on socket, a closeDelimitedBody if it needs one.
func (d *Dialer) watchEnd(ctx context.Context, resp *http.Response, socket net.Conn) {
	endsWithClose := resp.ProtoMajor == 1 && resp.ContentLength < 0 && resp.Trailer == nil // chunks have a Trailer
	if !endsWithClose {
		return
	}
	if metered, ok := http1.SocketOf(socket).(*meteredConn); ok {
		exitRefuses := func() bool { return d.refusesConnections(ctx, metered.proxy) }
		resp.Body = &closeDelimitedBody{ReadCloser: resp.Body, socket: metered, exitRefuses: exitRefuses}
	}
}

func (b *closeDelimitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	isBareClose := errors.Is(err, io.EOF) && b.socket.hasReadEOF.Load() // TLS reads no further than a close_notify
	if isBareClose && b.exitRefuses() {
		return n, ErrLost
	}
	return n, err
}

// refusesConnections is stricter than a failed Ping. It is false for a proxy that is merely slow, because its answer
// turns a response that may be whole into an error.
func (d *Dialer) refusesConnections(ctx context.Context, u *Proxy) bool {
	ctx, cancel := context.WithTimeout(ctx, d.timeout()/2)
	defer cancel()
	conn, err := d.DialTCP(ctx, "tcp", u.Addr)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
