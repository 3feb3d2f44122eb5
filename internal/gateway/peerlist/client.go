package peerlist

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/keepalive"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const (
	// MaxBodyBytes bounds a message to or from a gateway. Its fullest statistics have about 5 MiB.
	MaxBodyBytes   = 8 << 20
	maxHeaderBytes = 16 << 10
	maxConnections = 16 // of one Client
	idleTimeout    = 30 * time.Second
	maxErrorRunes  = 200
)

// Each error of this package is one short line, for a reader who sees the gateway's name next to it.
var (
	// ErrWrongAnswer is the error of a port whose response no gateway would give.
	ErrWrongAnswer = errors.New("its answer is not that of a gateway; check the port in gateway.peers")
	// ErrCertificate starts the error of a gateway whose certificate is not trusted.
	ErrCertificate = errors.New("its certificate does not match")
	// ErrTooLarge is the error of a response with more than MaxBodyBytes.
	ErrTooLarge = fmt.Errorf("its answer is larger than %d MiB", MaxBodyBytes>>20)
)

// ClientOptions configures a Client.
type ClientOptions struct {
	// Caller is what errors call the process that has the Client, such as "the API".
	Caller string
	// CertificateFile, if set, means that the gateways have TLS. It holds the certificate to expect, or its CA.
	CertificateFile string
	Timeout         time.Duration // of one request
	// Dial, if set, replaces TCP without TLS.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Client calls one gateway's port, and keeps its connections until Close. It adds no credential of its own.
type Client struct {
	opts ClientOptions
	url  string
	// A bare Transport follows no redirect and ignores HTTP_PROXY, so a credential goes only to the peer's address.
	transport *http.Transport
}

// Response has been read in full.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// NewClient returns a Client for a peer that has an address.
func NewClient(peer Peer, opts ClientOptions) *Client {
	dial := opts.Dial
	if dial == nil {
		dial = keepalive.Dialer(opts.Timeout).DialContext
	}
	scheme := "http://"
	if opts.CertificateFile != "" {
		scheme = "https://"
	}
	transport := &http.Transport{
		MaxConnsPerHost:        maxConnections,
		MaxIdleConnsPerHost:    maxConnections,
		IdleConnTimeout:        idleTimeout,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DialContext:            dial,
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, opts.Timeout) // a Transport detaches its dials from the request
			defer cancel()
			return dialTLS(ctx, peer, opts.CertificateFile)
		},
	}
	return &Client{opts: opts, url: scheme + peer.Address, transport: transport}
}

// Close closes the idle connections, and ends the dials that no request waits for.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// NewRequest returns a request for Do. path may have a query, and body is JSON or nil.
func (c *Client) NewRequest(ctx context.Context, method, path string, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, Printable(err.Error())
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	return req, nil
}

// Do sends a request. A response with any status is no error.
func (c *Client) Do(req *http.Request) (Response, error) {
	ctx, cancel := context.WithTimeout(req.Context(), c.opts.Timeout)
	defer cancel()
	resp, err := c.transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return Response{}, c.explain(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxBodyBytes+1))
	if err != nil {
		return Response{}, c.explain(ctx, err)
	}
	if len(body) > MaxBodyBytes {
		return Response{}, ErrTooLarge
	}
	if strings.Contains(resp.Header.Get("Proxy-Status"), "error=tls_protocol_error") {
		return Response{}, fmt.Errorf("it has TLS; set gateway.tls.certificate for %s too", c.opts.Caller)
	}
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: body}, nil
}

// explain words a network error.
func (c *Client) explain(ctx context.Context, err error) error {
	const setting = "gateway.tls.certificate"
	caller := c.opts.Caller
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	untrusted, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no answer within %s", c.opts.Timeout)
	case errors.Is(err, syscall.ECONNREFUSED):
		return errors.New("connection refused")
	case notTLS:
		return fmt.Errorf("it has no TLS, but %s is set for %s", setting, caller)
	case isUntrusted:
		return fmt.Errorf("%w %s's %s: %w", ErrCertificate, caller, setting, Printable(untrusted.Err.Error()))
	case closed && c.opts.CertificateFile == "":
		return fmt.Errorf("it closed the connection; if it has TLS, set %s for %s too", setting, caller)
	case closed:
		return fmt.Errorf("it closed the connection; if it has no TLS, unset %s for %s", setting, caller)
	default:
		return Printable(err.Error())
	}
}

// Printable turns text that a peer may have chosen into an error of one short line.
func Printable(text string) error {
	return errors.New(plaintext.OneLine(plaintext.TruncateRunes(text, maxErrorRunes)))
}
