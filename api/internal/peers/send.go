package peers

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
	"os"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

const (
	maxBodyMiB     = 8 // a gateway's fullest statistics have about 5 MiB
	maxHeaderBytes = 16 << 10
	maxErrorRunes  = 200
	problemPrefix  = "urn:egressfleet:problem:"
)

var (
	// ErrWrongAnswer is the error of a port whose response no gateway would give.
	ErrWrongAnswer = errors.New("its answer is not that of a gateway; check the port in gateway.peers")
	// ErrOlderRelease is the error of a gateway that does not know a route or a parameter.
	ErrOlderRelease = errors.New("it runs an older release, which cannot answer this; upgrade it")
)

// message is a request to every gateway.
type message struct {
	method, path   string
	body           []byte
	withCredential bool
}

// response has been read in full.
type response struct {
	status int
	id     string
	body   []byte
}

// send makes one request on a connection of its own, because a gateway's port closes it after each response.
// It uses a bare Transport, which follows no redirect and ignores HTTP_PROXY: the credential goes only to peer.
func (c *Client) send(ctx context.Context, peer peerlist.Peer, m message) (response, error) {
	scheme := "http://"
	if c.CertificateFile != "" {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, m.method, scheme+peer.Address+m.path, bytes.NewReader(m.body))
	if err != nil {
		return response{}, printable(err.Error())
	}
	req.Header.Set(peerHeader, "1")
	if m.body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if m.withCredential {
		auth.Forward(ctx, req)
	}
	// A Transport detaches its dials from the request, so these use ctx, or they would outlive the timeout.
	transport := &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeaderBytes,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", peer.Address)
		},
		DialTLSContext: func(context.Context, string, string) (net.Conn, error) {
			return peerlist.DialTLS(ctx, peer, c.CertificateFile)
		},
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return response{}, c.explain(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBodyMiB<<20+1))
	if err != nil {
		return response{}, c.explain(ctx, err)
	}
	if len(body) > maxBodyMiB<<20 {
		return response{}, fmt.Errorf("its answer is larger than %d MiB", maxBodyMiB)
	}
	return response{status: resp.StatusCode, id: resp.Header.Get(idHeader), body: body}, nil
}

// explain words a network error for a reader who sees the gateway's name next to it.
func (c *Client) explain(ctx context.Context, err error) error {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	untrusted, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no answer within %s", askTimeout)
	case errors.Is(err, syscall.ECONNREFUSED):
		return errors.New("connection refused")
	case notTLS:
		return errors.New("it has no TLS, but gateway.tls.certificate is set for the API")
	case isUntrusted:
		return printable("its certificate does not match the API's gateway.tls.certificate: " + untrusted.Err.Error())
	case closed && c.CertificateFile == "":
		return errors.New("it closed the connection; if it has TLS, set gateway.tls.certificate for the API too")
	case closed:
		return errors.New("it closed the connection; if it has no TLS, unset gateway.tls.certificate for the API")
	default:
		return printable(err.Error())
	}
}

// problem returns the kind and the detail of a problem document. kind is empty for any other body.
func (r response) problem() (kind, detail string) {
	var document struct{ Type, Detail string }
	if json.Unmarshal(r.body, &document) != nil {
		return "", ""
	}
	kind, ok := strings.CutPrefix(document.Type, problemPrefix)
	if !ok {
		return "", ""
	}
	return kind, document.Detail
}

// refusal returns the error of a response with an unexpected status.
func (r response) refusal() error {
	kind, detail := r.problem()
	switch kind {
	case "":
		return fmt.Errorf("status %d: %w", r.status, ErrWrongAnswer)
	case problem.NoSuchRoute.Name, problem.UnknownField.Name:
		return ErrOlderRelease
	case problem.Unauthenticated.Name:
		return errors.New("it does not accept the token; give it the same api.tokensFile as the API")
	default:
		return printable(fmt.Sprintf("status %d: %s", r.status, detail))
	}
}

// printable turns text that a peer may have chosen into an error of one short line.
func printable(text string) error {
	return errors.New(plaintext.OneLine(problem.Truncate(text, maxErrorRunes)))
}
