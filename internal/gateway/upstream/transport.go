package upstream

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// Route tells the transports where to send one attempt.
type Route struct {
	Token      string
	Target     target.Target
	TLSName    string // empty for plain HTTP
	Commit     func() // called before a request that is not replayable is sent
	Proxy      *Proxy
	Login      basicauth.Login
	Replayable bool
}

type routeKey struct{}

func routeOf(ctx context.Context) Route {
	r, _ := ctx.Value(routeKey{}).(Route)
	return r
}

// Send makes one attempt of req, and returns the site's response.
func (p *Transport) Send(ctx context.Context, req *http.Request, to Route) (*http.Response, error) {
	if to.TLSName != "" {
		return p.secure.send(ctx, req, to)
	}
	transport := p.pooled
	if to.Proxy.Listed {
		transport = p.fresh
	}
	resp, err := transport.RoundTrip(req.WithContext(context.WithValue(ctx, routeKey{}, to)))
	direct := to.Proxy.Scheme == schemeSOCKS // the site is at the other end
	switch {
	case err != nil && direct && proxyerr.From(err).Fault == proxyerr.FaultUnclear:
		return nil, errNoResponse
	case err != nil:
		return nil, err
	}
	if !direct || resp.StatusCode == http.StatusProxyAuthRequired {
		if failure := errorPage(resp); failure != nil {
			_ = resp.Body.Close()
			return nil, failure
		}
	}
	redactLogin(resp, to.Login)
	return resp, nil
}

// proxyURL gives the transport the attempt's login and pool key. The scheme is always http,
// because dial adds any TLS. The key includes the certificate, so that a proxy that has moved to TLS
// is never sent a request on a plain connection that its previous instance left.
func proxyURL(req *http.Request) (proxy *url.URL, _ error) {
	to := routeOf(req.Context())
	if u := to.Proxy; u.Scheme != schemeSOCKS {
		proxy = &url.URL{Scheme: SchemeHTTP, Host: u.Addr, Path: u.Name, RawQuery: u.Certificate}
		if to.Login != (basicauth.Login{}) {
			proxy.User = url.UserPassword(to.Login.User, to.Login.Password)
		}
	}
	return proxy, nil
}

// dial ignores the transport's address, so that it can only ever connect to an upstream.
func (p *Transport) dial(ctx context.Context, _, _ string) (conn net.Conn, err error) {
	to := routeOf(ctx)
	if to.Proxy.Scheme == schemeSOCKS {
		conn, _, err = p.dialer.Tunnel(ctx, to.Proxy, to.Login, to.Target.String())
	} else {
		conn, err = p.dialer.dial(ctx, to.Proxy)
	}
	if err == nil && !to.Replayable { // such a request never takes a pooled connection
		to.Commit()
	}
	return conn, err
}

// Transport sends HTTP requests through upstreams.
type Transport struct {
	dialer *Dialer
	// Connections to list entries are always fresh. A vendor's endpoint may give each connection its own
	// address, and one through SOCKS5 leads to the site, so the pool would not tell the upstreams apart.
	pooled, fresh *relay.Transport
	secure        *siteTransports
}

// TransportOptions configures a Transport.
type TransportOptions struct {
	SiteRoots      *x509.CertPool
	MaxConnections int
	MaxTunnelAge   time.Duration
}

// NewTransport returns a Transport.
func NewTransport(d *Dialer, opts TransportOptions) *Transport {
	p := &Transport{dialer: d, secure: newSiteTransports(d, opts)}
	p.pooled = relay.NewTransport(relay.TransportOptions{Dial: p.dial, Proxy: proxyURL})
	p.fresh = relay.NewTransport(relay.TransportOptions{Dial: p.dial, Proxy: proxyURL, DisableKeepAlives: true})
	return p
}

// Close closes the idle connections.
func (p *Transport) Close() {
	p.pooled.CloseIdleConnections()
	p.secure.closeIdleConnections()
}
