package upstream

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// maxSiteLinks bounds the links whose idle connections and TLS sessions are kept.
const maxSiteLinks = 4096

const alpnHTTP1 = "http/1.1"

// siteLink is what two intercepted requests must have in common to share a connection or a TLS session.
// Either would show the site that they come from one client, whatever their addresses and tokens.
type siteLink struct {
	token    string
	upstream *Proxy
	login    basicauth.Login
	target   target.Target // of the tunnel
	name     string        // in the site's certificate
	upgrade  bool          // needs HTTP/1.1
}

// siteTransports sends requests to sites over TLS, in tunnels through upstreams.
type siteTransports struct {
	dialer *Dialer
	roots  *x509.CertPool // nil for the system's
	limit  int
	// maxAge is how long a link through a list entry is used, if it is not 0. A vendor's rotating endpoint
	// changes its address only for a new connection.
	maxAge time.Duration

	mu    sync.Mutex
	links *lru.Cache[siteLink, linkTransport]
}

type linkTransport struct {
	*relay.Transport
	created time.Time
}

func newSiteTransports(d *Dialer, opts TransportOptions) *siteTransports {
	limit := min(maxSiteLinks, max(opts.MaxConnections, 1))
	return &siteTransports{
		dialer: d, roots: opts.SiteRoots, limit: limit, maxAge: opts.MaxTunnelAge,
		links: lru.New[siteLink, linkTransport](limit),
	}
}

// send makes one attempt of req. No upstream can read or forge the response, so it is always the site's.
func (s *siteTransports) send(ctx context.Context, req *http.Request, to Route) (*http.Response, error) {
	if !to.Replayable {
		commit := func(httptrace.GotConnInfo) { to.Commit() }
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: commit})
	}
	resp, err := s.transport(siteLink{
		token: to.Token, upstream: to.Proxy, login: to.Login,
		target: to.Target, name: to.TLSName, upgrade: req.Header.Get("Upgrade") != "",
	}).RoundTrip(req.WithContext(ctx))
	switch {
	case err == nil, errors.As(err, new(*proxyerr.Error)), proxyerr.From(err).Fault != proxyerr.FaultUnclear:
		return resp, err
	case isTLSAlert(err): // in TLS 1.3, the client finishes its handshake before the site has accepted it
		return nil, handshakeError(err)
	default:
		return nil, errNoResponse
	}
}

// isTLSAlert reports whether the peer has sent an alert, for which crypto/tls exports no type.
func isTLSAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

func (s *siteTransports) transport(link siteLink) *relay.Transport {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, ok := s.links.Get(link)
	expires := s.maxAge > 0 && link.upstream.Listed
	if ok && (!expires || time.Since(old.created) < s.maxAge) {
		return old.Transport
	}
	if !ok && s.links.Len() == s.limit {
		_, old, ok = s.links.GetOldest()
	}
	if ok {
		go old.CloseIdleConnections() // closing TLS writes to the connection, which can block
	}
	t := s.newTransport(link)
	s.links.Add(link, linkTransport{t, time.Now()})
	return t
}

func (s *siteTransports) newTransport(link siteLink) *relay.Transport {
	config := &tls.Config{
		ServerName: link.name, RootCAs: s.roots, MinVersion: tls.VersionTLS12,
		NextProtos: []string{http2.NextProtoTLS, alpnHTTP1}, ClientSessionCache: tls.NewLRUClientSessionCache(1),
		Renegotiation: tls.RenegotiateOnceAsClient,
	}
	if link.upgrade {
		config.NextProtos = []string{alpnHTTP1}
	}
	return relay.NewTransport(relay.TransportOptions{
		DialTLS:      func(ctx context.Context) (*tls.Conn, error) { return s.dial(ctx, link, config) },
		PingInterval: s.dialer.timeout,
	})
}

// dial returns a verified connection to link's site, or a *proxyError.
func (s *siteTransports) dial(ctx context.Context, link siteLink, config *tls.Config) (*tls.Conn, error) {
	conn, early, err := s.dialer.Tunnel(ctx, link.upstream, link.login, link.target.String())
	if err != nil {
		return nil, proxyerr.From(err)
	}
	ctx, cancel := context.WithTimeout(ctx, s.dialer.timeout)
	defer cancel()
	secure := tls.Client(&relay.PrefixedConn{Conn: conn, Pending: early}, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, handshakeError(err)
	}
	return secure, nil
}

func (s *siteTransports) closeIdleConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.links.Values() {
		t.CloseIdleConnections()
	}
}

// handshakeError classifies a failed TLS handshake with a site.
//
// After a bad certificate, other upstreams are tried, because this one may have led somewhere else. It is
// not blamed even if they succeed: a site with one bad server among many would cost good exits.
func handshakeError(err error) (e *proxyerr.Error) {
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		e = proxyerr.AttemptError(proxyerr.FaultTarget, "tls_certificate_error", "the site's certificate "+certificateProblem(err))
		e.Blameless = true
		return e
	case proxyerr.IsTimeout(err):
		e = proxyerr.AttemptTimeout(proxyerr.FaultTarget, "connection_timeout", "the site did not complete the TLS handshake in time")
	case errors.As(err, new(tls.RecordHeaderError)):
		e = proxyerr.AttemptError(proxyerr.FaultTarget, "tls_protocol_error", "the site does not use TLS on this port")
	default:
		e = proxyerr.AttemptError(proxyerr.FaultTarget, "tls_protocol_error",
			"the site broke off the TLS handshake; it may need a client certificate, or a version before TLS 1.2")
	}
	e.EmptyTunnel = true
	return e
}

// certificateProblem does not quote err, which holds text from the certificate.
func certificateProblem(err error) string {
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return "is for another name"
	case invalid.Reason == x509.Expired:
		return "has expired, or is not valid yet"
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(x509.SystemRootsError)):
		return "is signed by an unknown authority; if you trust it, add it to gateway.intercept.siteCA"
	default:
		return "is invalid"
	}
}
