package upstream

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/relay"
)

const (
	// sitePingSilence is how long a connection is silent before its site is pinged, and so the least time between two
	// such pings. Google's front end closes a connection on which several have come within 30 seconds of each other,
	// and Google's own clients wait this long.
	sitePingSilence = 31 * time.Second
	// minSitePingTimeout keeps a short attemptTimeout, which is meant for exits, from cutting off a busy site.
	minSitePingTimeout = 5 * time.Second
)

// http2Connector starts HTTP/2 on connections that the Transport opens, keeps and counts.
type http2Connector struct{ transport *http.Transport }

type openConnKey struct{}

// http2Kind is what differs between HTTP/2 connections.
type http2Kind struct {
	largeWindow bool
	// pinged is set for shared connections, so that a dead one is noticed. A POST's own connection is not pinged: a
	// very busy site misses pings too, and the POST could not be repeated after that.
	pinged bool
}

func newHTTP2Connectors(attemptTimeout time.Duration) map[http2Kind]*http2Connector {
	pingTimeout := max(attemptTimeout/2, minSitePingTimeout)
	return map[http2Kind]*http2Connector{
		{largeWindow: false, pinged: false}: newHTTP2Connector(smallWindow, 0),
		{largeWindow: false, pinged: true}:  newHTTP2Connector(smallWindow, pingTimeout),
		{largeWindow: true, pinged: false}:  newHTTP2Connector(largeWindow, 0),
		{largeWindow: true, pinged: true}:   newHTTP2Connector(largeWindow, pingTimeout),
	}
}

// newHTTP2Connector returns a connector. streamWindow is how much of a response is buffered for a slow client.
// Unless pingTimeout is 0, a silent connection is pinged, and closed if the reply takes longer than that.
func newHTTP2Connector(streamWindow int, pingTimeout time.Duration) *http2Connector {
	config := &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindow, MaxReadFrameSize: relay.MaxFrameSize}
	if pingTimeout > 0 {
		config.SendPingTimeout = sitePingSilence
		config.PingTimeout = pingTimeout
	}

	// net/http negotiates HTTP/2 only on a bare *tls.Conn. The connection that it gets here is wrapped, so it is told
	// to assume HTTP/2, and knows nothing of the TLS beneath.
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return &http2Connector{&http.Transport{
		Protocols:              protocols,
		DisableCompression:     true,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: http1.MaxResponseHead,
		HTTP2:                  config,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, _ := ctx.Value(openConnKey{}).(net.Conn)
			return conn, nil
		},
	}}
}

// start takes over socket.
func (c *http2Connector) start(ctx context.Context, socket net.Conn) (*http2Conn, error) {
	watch := &goAwayWatch{Conn: socket}
	client, err := c.transport.NewClientConn(context.WithValue(ctx, openConnKey{}, watch), SchemeHTTP, "unused:80")
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	return &http2Conn{ClientConn: client, watch: watch}, nil
}

// http2Conn is a serverConn that can carry several requests at once.
type http2Conn struct {
	*http.ClientConn
	watch *goAwayWatch
}

func (*http2Conn) version() Version { return HTTP2 }

func (c *http2Conn) send(ctx context.Context, req *http.Request, _ *Route) (*http.Response, error) {
	var written atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaders: func() { written.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	// This hook is set last, because WithClientTrace would chain it to the caller's and drop its error.
	interim := &http2Interim{forward: trace.Got1xxResponse}
	trace.Got1xxResponse = interim.receive

	resp, err := c.RoundTrip(http2Request(ctx, req))
	if err == nil {
		return resp, nil
	}
	if interim.isTooLarge.Load() { // net/http makes it a protocol error, which would be tried again in HTTP/1
		return nil, http1.ErrInterimTooLarge
	}

	// RFC 9113, section 8.7, has the two ways in which a site declares that it has not processed a request.
	failure := &unansweredError{error: err}
	if reset, ok := errors.AsType[http2.StreamError](err); ok {
		needsHTTP1 := reset.Code == http2.ErrCodeHTTP11Required
		failure.refused = needsHTTP1 || reset.Code == http2.ErrCodeRefusedStream
		failure.unprocessed = failure.refused
		// net/http also reports a protocol error for an untidy header, which package http1 would accept.
		failure.wrongVersion = needsHTTP1 || reset.Code == http2.ErrCodeProtocol
		return nil, failure
	}
	failure.connectionEnded = true
	if notice := c.watch.latest.Load(); notice != nil {
		failure.refused = true
		// net/http does not tell a request's stream number. But where it matters, the request is the only one on
		// its connection (Route.mayShare).
		failure.unprocessed = notice.lastStream == 0 || !written.Load()
		failure.wrongVersion = notice.code == http2.ErrCodeHTTP11Required
	}
	return nil, failure
}

// http2Interim limits the 1xx responses to one request. net/http leaves that to a caller who asks to see them.
type http2Interim struct {
	forward    func(code int, header textproto.MIMEHeader) error // may be nil
	budget     http1.InterimBudget
	isTooLarge atomic.Bool
}

func (i *http2Interim) receive(code int, header textproto.MIMEHeader) error {
	const fieldOverhead = 32 // RFC 9113, section 6.5.2
	size := len(":status100") + fieldOverhead
	for name, values := range header {
		for _, value := range values {
			size += len(name) + len(value) + fieldOverhead
		}
	}
	if err := i.budget.Spend(size); err != nil {
		i.isTooLarge.Store(true)
		return err
	}
	if i.forward == nil {
		return nil
	}
	return i.forward(code, header)
}

// http2Request returns req in the form that net/http sends unchanged.
func http2Request(ctx context.Context, req *http.Request) *http.Request {
	out := req.WithContext(ctx)
	out.Header = maps.Clone(req.Header)
	relay.ToHTTP2(out.Header)
	if len(out.Header["User-Agent"]) == 0 {
		out.Header.Set("User-Agent", "") // or net/http adds its own
	}
	if len(out.Trailer) > 0 {
		out.Header.Del("Trailer") // net/http announces them
	}

	// An opaque path is not escaped. net/url would take one that starts with "//" for an authority, so such a path
	// follows the real one, which net/http removes again.
	path := relay.PathAndQuery(req)
	if strings.HasPrefix(path, "//") {
		path = "//" + cmp.Or(req.Host, req.URL.Host) + path
	}
	out.URL = &url.URL{Scheme: req.URL.Scheme, Host: req.URL.Host, Opaque: path}
	return out
}
