package upstream

import (
	"context"
	"errors"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/http1/h1client"
)

// serverConn is one HTTP connection to a site or a proxy. It never repeats a request.
type serverConn interface {
	version() Version
	// send makes one exchange. Its error is an *unansweredError if no response has begun.
	send(ctx context.Context, req *http.Request, to *Route) (*http.Response, error)

	// These methods are those of http.ClientConn.
	Reserve() error
	Release()
	Available() int
	Err() error
	Close() error
}

// unansweredError is what a connection can tell about a request that got no response.
type unansweredError struct {
	error
	// connectionEnded is set if the whole connection failed, rather than this request.
	connectionEnded bool
	// refused is set if the site has turned the request away, and unprocessed if it certainly did not act on it.
	refused, unprocessed bool
	// wrongVersion is set if the other version of HTTP may work.
	wrongVersion bool
}

func (e *unansweredError) Unwrap() error { return e.error }

// http1Conn is a serverConn that the pool gives to one request at a time, so it needs no reservations.
type http1Conn struct {
	*h1client.Conn
	// unconfirmed is set until the site has selected HTTP/1 in the TLS handshake, or responded in it. Some that speak
	// only HTTP/2 select nothing, and hang up at the first request.
	unconfirmed bool
}

func (*http1Conn) version() Version { return HTTP1 }
func (c *http1Conn) Reserve() error { return c.Err() }
func (*http1Conn) Release()         {}
func (*http1Conn) Available() int   { return 1 }

func (c *http1Conn) send(ctx context.Context, req *http.Request, to *Route) (*http.Response, error) {
	resp, err := c.Send(ctx, req, to.requestTarget(req))
	if err == nil {
		c.unconfirmed = false
		return resp, nil
	}
	ended := errors.Is(err, h1client.ErrNoResponse)
	if ended || errors.Is(err, http1.ErrNotHTTP1) {
		return nil, &unansweredError{error: err, connectionEnded: ended, wrongVersion: c.unconfirmed && !isTLSAlert(err)}
	}
	return nil, err
}
