package peering

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

const callTimeout = time.Second

// The reasons why a peer takes no part, besides those of peerlist.
var (
	errNoAnswer  = errors.New("it does not answer")
	errNotListed = errors.New("it does not list this gateway; give all gateways the same gateway.peers")
	errReplaced  = errors.New("it is stopping or has been replaced; " +
		"if this lasts, list each gateway's own port in gateway.peers, not a load balancer")
)

// client calls one address, and keeps its connections. A peer whose clients have filled its port thus stays in reach.
type client struct {
	*peerlist.Client
	roundTrip atomic.Int64 // the time.Duration of the latest reservation
}

func (g *Group) newClient(peer peerlist.Peer) *client {
	return &client{Client: peerlist.NewClient(peer, peerlist.ClientOptions{
		Caller:          "this gateway",
		CertificateFile: g.opts.CertificateFile,
		Timeout:         callTimeout,
		Dial:            g.opts.Dial,
	})}
}

// greet returns the ID of the gateway at the address. It sends no secret, since another program may have the port.
func (c *client) greet(ctx context.Context) (id string, err error) {
	answer, err := call[struct{}, greeting](ctx, c, greetPath, http.Header{}, struct{}{})
	if err == nil && !peerlist.IsID(answer.ID) {
		return "", peerlist.ErrWrongAnswer
	}
	return answer.ID, err
}

// credentials returns the header for a call to the gateway with a given ID.
func (g *Group) credentials(callee string) http.Header {
	return http.Header{secretHeader: {g.secret}, calleeHeader: {callee}}
}

func call[In, Out any](ctx context.Context, c *client, path string, header http.Header, message In) (Out, error) {
	var answer, none Out
	body, err := json.Marshal(message)
	if err != nil {
		return none, fmt.Errorf("encoding a message: %w", err)
	}
	req, err := c.NewRequest(ctx, http.MethodPost, path, body)
	if err != nil {
		return none, err
	}
	maps.Copy(req.Header, header)
	req.Header["Idempotency-Key"] = nil // not sent; lets the Transport retry if an idle connection has been closed

	resp, err := c.Do(req)
	switch {
	case errors.Is(err, peerlist.ErrCertificate):
		return none, fmt.Errorf("%w; give both the same certificate, or add their CA to the file", err)
	case errors.Is(err, peerlist.ErrTooLarge):
		return none, err
	case err != nil:
		return none, fmt.Errorf("%w (%w); check that it runs, or remove it from gateway.peers", errNoAnswer, err)
	case resp.Status != http.StatusOK:
		return none, refusal(resp.Status)
	}
	if err := json.Unmarshal(resp.Body, &answer); err != nil {
		return none, peerlist.ErrWrongAnswer
	}
	return answer, nil
}

func refusal(status int) error {
	switch status {
	case http.StatusForbidden:
		return errNotListed
	case http.StatusGone:
		return errReplaced
	default:
		return peerlist.ErrWrongAnswer
	}
}
