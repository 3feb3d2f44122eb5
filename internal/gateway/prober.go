package gateway

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// prober implements balancer.Prober.
type prober struct {
	dialer  *upstream.Dialer
	gateway *Gateway
}

func (p prober) Ping(ctx context.Context, u *upstream.Proxy) error { return p.dialer.Ping(ctx, u) }

func (p prober) IsSilent(ctx context.Context, u *upstream.Proxy) bool {
	return p.dialer.IsSilent(ctx, u)
}

func (p prober) OpenTunnel(ctx context.Context, u *upstream.Proxy, hostport string) *proxyerr.Error {
	ctx, cancel := context.WithCancel(ctx) // releases the watchdog's context
	defer cancel()
	return p.dialer.Attempt(ctx, u, nil, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
		return p.dialer.TestTunnel(ctx, u, l, hostport)
	})
}

func (p prober) CheckSite(ctx context.Context, c balancer.SiteCheck) (sent bool, failure *proxyerr.Error) {
	g, d := p.gateway, c.Destination
	v := g.visit(d.Target, d.Site)
	defer v.endTurn()
	if !g.awaitOwnTurn(ctx, &v, d.Target, c.Candidate) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*g.opts.Limits.AttemptTimeout) // to connect, and to get an answer
	defer cancel()
	return true, p.dialer.Attempt(ctx, c.Candidate.Proxy, nil, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
		if !d.Plain {
			return p.dialer.CheckTunnel(ctx, u, l, d.Target, c.WantData)
		}
		req := &http.Request{
			Method: http.MethodHead, Header: http.Header{"User-Agent": {c.UserAgent}},
			URL: &url.URL{Scheme: upstream.SchemeHTTP, Host: strings.TrimSuffix(d.String(), ":80"), Path: "/robots.txt"},
		}
		resp, err := g.transport.Send(ctx, req, upstream.Route{Target: d.Target, Proxy: u, Login: l, Replayable: true})
		if err == nil {
			_ = resp.Body.Close()
		}
		return err
	})
}
