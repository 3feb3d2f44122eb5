package gateway

import (
	"context"
	"net"
	"net/http"
	"net/url"
)

// route tells the transports where to send one attempt.
type route struct {
	request    *request
	upstream   *upstream
	login      login
	replayable bool
}

type routeKey struct{}

func routeOf(ctx context.Context) route {
	r, _ := ctx.Value(routeKey{}).(route)
	return r
}

// send makes one attempt of req, and returns the site's response.
func (p *plainHTTP) send(ctx context.Context, req *http.Request, to route) (*http.Response, error) {
	if to.request.overTLS() {
		return p.secure.send(ctx, req, to)
	}
	transport := p.pooled
	if to.upstream.listed {
		transport = p.fresh
	}
	resp, err := transport.RoundTrip(req.WithContext(context.WithValue(ctx, routeKey{}, to)))
	direct := to.upstream.scheme == schemeSOCKS // the site is at the other end
	switch {
	case err != nil && direct && asProxyError(err).fault == faultUnclear:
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
	redactLogin(resp, to.login)
	return resp, nil
}

// proxyURL gives the transport the attempt's login and pool key. The scheme is always http,
// because dial adds any TLS. The key includes the certificate, so that a proxy that has moved to TLS
// is never sent a request on a plain connection that its previous instance left.
func proxyURL(req *http.Request) (proxy *url.URL, _ error) {
	to := routeOf(req.Context())
	if u := to.upstream; u.scheme != schemeSOCKS {
		proxy = &url.URL{Scheme: schemeHTTP, Host: u.addr, Path: u.name, RawQuery: u.certificate}
		if to.login != (login{}) {
			proxy.User = url.UserPassword(to.login.user, to.login.password)
		}
	}
	return proxy, nil
}

// dial ignores the transport's address, so that it can only ever connect to an upstream.
func (p *plainHTTP) dial(ctx context.Context, _, _ string) (conn net.Conn, err error) {
	to := routeOf(ctx)
	if to.upstream.scheme == schemeSOCKS {
		conn, _, err = p.gateway.dialer.tunnel(ctx, to.upstream, to.login, to.request.target.String())
	} else {
		conn, err = p.gateway.dialer.dial(ctx, to.upstream)
	}
	if err == nil && !to.replayable { // such a request never takes a pooled connection
		to.request.committed.Store(true)
	}
	return conn, err
}
