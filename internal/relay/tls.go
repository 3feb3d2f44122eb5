package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"golang.org/x/net/http2"
)

const (
	// streamWindow is how much of an HTTP/2 response is buffered for a slow client. It also limits a
	// download to that much per round trip.
	streamWindow = 1 << 20
	// maxDials allows for new connections that other requests fill up first.
	maxDials = 4
)

var errRejected = errors.New("the site keeps rejecting the request or its connection")

func useTLS(t *http.Transport, o TransportOptions) {
	t.ForceAttemptHTTP2 = true
	t.HTTP2 = &http.HTTP2Config{
		MaxReceiveBufferPerStream: streamWindow, SendPingTimeout: o.PingInterval, PingTimeout: o.PingInterval / 2,
	}
	t.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		if limit, _ := ctx.Value(resendLimitKey{}).(*resendLimit); !limit.mayDial() {
			return nil, errRejected
		}
		c, err := o.DialTLS(ctx)
		switch {
		case err != nil:
			return nil, err
		case c.ConnectionState().NegotiatedProtocol == http2.NextProtoTLS:
			return c, nil // net/http uses HTTP/2 only on a bare *tls.Conn
		default:
			return newServerConn(c), nil
		}
	}
}

// sendOverTLS sends a repeatable request at most twice.
func (t *Transport) sendOverTLS(r *http.Request) (*http.Response, error) {
	r, limit := limitResends(r, 2)
	res, err := roundTrip(t.pooled, r)
	// The site may have closed the connection just as the request left. net/http retries that only for HTTP/1.
	if err != nil && limit.reusedHTTP2 && r.Context().Err() == nil && !errors.As(err, new(http2.StreamError)) {
		return roundTrip(t.pooled, r)
	}
	return res, err
}

// sendOnceOverTLS gives r a transport of its own. Even without keep-alives, HTTP/2 requests of one transport
// take each other's new connections.
//
// net/http finishes a dial after its request has been cancelled, and pools the connection if it is HTTP/2. No
// request would use that one, and it holds a tunnel on the exit, so a failure closes whatever was dialed.
func (t *Transport) sendOnceOverTLS(r *http.Request) (_ *http.Response, err error) {
	failed, fail := context.WithCancel(context.WithoutCancel(r.Context()))
	defer func() {
		if err != nil {
			fail()
		}
	}()
	own := t.fresh.Clone()
	if dial := own.DialTLSContext; dial != nil {
		own.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if err == nil {
				context.AfterFunc(failed, func() { _ = c.Close() })
			}
			return c, err
		}
	}
	r, _ = limitResends(r, 1)
	return roundTrip(own, r)
}

// resendLimit bounds the retries that net/http makes within one RoundTrip.
//
// If a site answers with GOAWAY, or resets the stream with REFUSED_STREAM or PROTOCOL_ERROR, net/http sends
// any request without a body again, usually on a new connection, without a pause or a limit. The site may
// well have acted on each. No setting turns that off, so the limit refuses further connections, and cancels
// the request before it is written to an open one.
type resendLimit struct {
	maxSends     int32
	sends, dials atomic.Int32
	reusedHTTP2  bool // describes the latest connection
}

type resendLimitKey struct{}

func limitResends(r *http.Request, maxSends int32) (*http.Request, *resendLimit) {
	l := &resendLimit{maxSends: maxSends}
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), resendLimitKey{}, l)) // released with r
	return r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaders: func() { l.sends.Add(1) },
		GotConn: func(info httptrace.GotConnInfo) {
			_, isHTTP2 := info.Conn.(*tls.Conn)
			l.reusedHTTP2 = isHTTP2 && info.Reused
			if l.spent() {
				cancel(errRejected)
			}
		},
	})), l
}

func (l *resendLimit) spent() bool { return l.sends.Load() >= l.maxSends }

func (l *resendLimit) mayDial() bool { return !l.spent() && l.dials.Add(1) <= maxDials }

// roundTrip does not report a cancellation by the limit as the caller's.
func roundTrip(t *http.Transport, r *http.Request) (*http.Response, error) {
	res, err := t.RoundTrip(r)
	if err != nil && errors.Is(context.Cause(r.Context()), errRejected) {
		return nil, errRejected
	}
	return res, err
}
