package intercept

import (
	"bytes"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/http1/h1server"
	"github.com/egressfleet/egressfleet/internal/relay"
)

const (
	// maxStreams limits the concurrent requests of one HTTP/2 connection. RFC 9113, section 6.5.2, recommends
	// no less.
	maxStreams = 100
	// uploadWindow is how much of each HTTP/2 request's body is buffered.
	uploadWindow = 64 << 10
	// connectionWindow has room for every stream. Otherwise uploads that wait for their turn would fill it, and stall
	// the one that they are waiting for. net/http documents a maximum of 4 MiB, but takes any valid window.
	connectionWindow = (maxStreams + 1) * uploadWindow
)

// newHTTP2Server returns a server with the same handler, limits and hooks as that for HTTP/1.
func newHTTP2Server(opts h1server.Options) *http.Server {
	warnings := slog.NewLogLogger(opts.Logger.Handler(), slog.LevelWarn)
	return &http.Server{
		Handler:           opts.Handler,
		ReadHeaderTimeout: opts.HeaderTimeout,
		IdleTimeout:       opts.IdleTimeout,
		MaxHeaderBytes:    opts.MaxHeaderBytes,
		ConnContext:       opts.ConnContext,
		ConnState:         func(conn net.Conn, state http.ConnState) { opts.OnIdle(conn, state == http.StateIdle) },
		ErrorLog:          log.New(panicsOnly{warnings.Writer()}, "", 0),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams:          maxStreams,
			MaxReadFrameSize:              relay.MaxFrameSize,
			MaxReceiveBufferPerStream:     uploadWindow,
			MaxReceiveBufferPerConnection: connectionWindow,
			WriteByteTimeout:              opts.IdleTimeout,
		},
		DisableGeneralOptionsHandler: true,
	}
}

// panicsOnly drops the server's complaints about clients, some of which quote what was sent.
type panicsOnly struct{ log io.Writer }

func (w panicsOnly) Write(message []byte) (int, error) {
	if bytes.HasPrefix(message, []byte("http: panic")) || bytes.HasPrefix(message, []byte("http2: panic")) {
		return w.log.Write(message)
	}
	return len(message), nil
}
