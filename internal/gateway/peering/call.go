package peering

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

const (
	callTimeout    = time.Second
	maxConnections = 16 // to one peer
	maxHeaderBytes = 16 << 10
	idleTimeout    = 30 * time.Second
)

// The reasons why a peer takes no part. None repeats text that the peer has chosen.
var (
	errNoAnswer = errors.New("it does not answer; " +
		"check that it runs, and that all gateways or none have gateway.tls, or remove it from gateway.peers")
	errCertificate = errors.New("its certificate does not match this gateway's gateway.tls.certificate; " +
		"give both the same certificate, or add their CA to the file")
	errNotListed   = errors.New("it does not list this gateway; give all gateways the same gateway.peers")
	errTooOld      = errors.New("it runs a release that cannot share limits, or is not a gateway's port; upgrade it")
	errWrongAnswer = errors.New("its answer is not that of a gateway; check the port in gateway.peers")
	errReplaced    = errors.New("it is stopping or has been replaced; " +
		"if this lasts, list each gateway's own port in gateway.peers, not a load balancer")
)

// client calls one address, and keeps its connections. A peer whose clients have filled its port thus stays in reach.
type client struct {
	url       string
	transport *http.Transport // follows no redirect and ignores HTTP_PROXY, so the secret goes only to the address
	roundTrip atomic.Int64    // the time.Duration of the latest reservation
}

func (g *Group) newClient(peer peerlist.Peer) *client {
	dial := g.opts.Dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: callTimeout}).DialContext
	}
	scheme := "http://"
	if g.opts.CertificateFile != "" {
		scheme = "https://"
	}
	return &client{url: scheme + peer.Address, transport: &http.Transport{
		MaxConnsPerHost: maxConnections, MaxIdleConnsPerHost: maxConnections, IdleConnTimeout: idleTimeout,
		DisableCompression: true, MaxResponseHeaderBytes: maxHeaderBytes,
		DialContext: dial,
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, callTimeout) // a Transport detaches its dials from the request
			defer cancel()
			return peerlist.DialTLS(ctx, peer, g.opts.CertificateFile)
		},
	}}
}

// greet returns the ID of the gateway at the address. It sends no secret, since another program may have the port.
func (c *client) greet(ctx context.Context) (id string, err error) {
	answer, err := call[struct{}, greeting](ctx, c, greetPath, http.Header{}, struct{}{})
	if err == nil && !isID(answer.ID) {
		return "", errWrongAnswer
	}
	return answer.ID, err
}

// credentials returns the header for a call to the gateway with a given ID.
func (g *Group) credentials(callee string) http.Header {
	return http.Header{secretHeader: {g.secret}, calleeHeader: {callee}}
}

func call[In, Out any](ctx context.Context, c *client, path string, header http.Header, message In) (Out, error) {
	var answer, none Out
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := json.Marshal(message)
	if err != nil {
		return none, fmt.Errorf("encoding a message: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+path, bytes.NewReader(body))
	if err != nil {
		return none, errNoAnswer
	}
	req.Header = header
	req.Header.Set("Content-Type", "application/json")
	req.Header["Idempotency-Key"] = nil // not sent; lets the Transport retry if an idle connection has been closed

	resp, err := c.transport.RoundTrip(req)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return none, errCertificate
	}
	if err != nil {
		return none, errNoAnswer
	}
	defer func() { _ = resp.Body.Close() }()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxMessageBytes))
	if err != nil {
		return none, errNoAnswer
	}
	if resp.StatusCode != http.StatusOK {
		return none, refusal(resp.StatusCode)
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return none, errWrongAnswer
	}
	return answer, nil
}

func refusal(status int) error {
	switch status {
	case http.StatusForbidden:
		return errNotListed
	case http.StatusGone:
		return errReplaced
	case http.StatusUnauthorized, http.StatusNotFound: // release 0.3.0, with and without a tokens file
		return errTooOld
	default:
		return errWrongAnswer
	}
}
