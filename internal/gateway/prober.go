package gateway

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/banwatch"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// prober makes the gateway's own requests. It implements balancer.Prober.
type prober struct {
	*upstream.Dialer
	transport *upstream.Transport
	admission *admission.Controller
	opts      *Options
	settings  *liveSettings
}

func (p *prober) OpenTunnel(ctx context.Context, u *upstream.Proxy, hostport string) *proxyerr.Error {
	ctx, cancel := context.WithCancel(ctx) // releases the watchdog's context
	defer cancel()
	return p.Attempt(ctx, u, nil, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
		return p.TestTunnel(ctx, u, l, hostport)
	})
}

// CheckSite contacts the site as the client did. For plain HTTP, that is a HEAD request for robots.txt, which
// every crawler may fetch. A tunnel would not do, because many proxies allow none to port 80.
func (p *prober) CheckSite(ctx context.Context, c balancer.SiteCheck) (sent bool, failure *proxyerr.Error) {
	d := c.Destination
	site := p.admission.Site(d.Host, d.Site)
	if !d.Plain {
		return p.inTurn(ctx, site, c.Candidate, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
			return p.CheckTunnel(ctx, u, l, d.Target, c.WantData)
		})
	}
	own := ownRequest{site: site, exit: c.Candidate, route: upstream.Route{Target: d.Target}}
	own.page = ownPage(http.MethodHead, d.Target, "/robots.txt", c.UserAgent)
	_, sent, failure = p.fetch(ctx, own)
	return sent, failure
}

// fetcher returns a function that requests pages on a route, until a token is edited or removed.
func (p *prober) fetcher(site *admission.Site, route upstream.Route, grant *access.Grant) banwatch.FetchFunc {
	return func(ctx context.Context, page *http.Request, exit *balancer.Candidate) (int, bool) {
		select {
		case <-grant.Over():
			return 0, false
		default:
		}
		status, sent, failure := p.fetch(ctx, ownRequest{site: site, exit: exit, route: route, page: page})
		return status, sent && failure == nil
	}
}

type ownRequest struct {
	site  *admission.Site
	exit  *balancer.Candidate
	route upstream.Route // without a proxy
	page  *http.Request
	read  func(*http.Response) // may be nil
}

// ownPage returns a request for HTTP without TLS.
func ownPage(method string, to target.Target, pathAndQuery, userAgent string) *http.Request {
	page := &http.Request{
		Method:     method,
		URL:        &url.URL{Scheme: upstream.SchemeHTTP, Host: strings.TrimSuffix(to.String(), ":80")},
		RequestURI: pathAndQuery,
		Header:     http.Header{},
	}
	if userAgent != "" {
		page.Header.Set("User-Agent", userAgent)
	}
	return page
}

func (p *prober) fetch(ctx context.Context, own ownRequest) (status int, sent bool, failure *proxyerr.Error) {
	send := func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
		own.route.Proxy = u
		own.route.Login = l
		start := time.Now()
		resp, err := p.transport.Send(ctx, own.page, own.route)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		status = resp.StatusCode
		own.site.Observe(own.exit.ExitID, start, resp)
		if own.read != nil {
			own.read(resp)
		}
		return nil
	}
	sent, failure = p.inTurn(ctx, own.site, own.exit, send)
	return status, sent, failure
}

// inTurn makes one attempt through exit, if the site's limits allow it.
func (p *prober) inTurn(
	ctx context.Context, site *admission.Site, exit *balancer.Candidate, send upstream.SendFunc,
) (sent bool, failure *proxyerr.Error) {
	if !site.Allows(exit) {
		return false, nil
	}
	turn, granted := site.AwaitOwnTurn(ctx, exit.ExitID)
	if !granted {
		return false, nil
	}
	if !site.Allows(exit) { // that can change during the wait
		turn.Cancel()
		return false, nil
	}
	defer turn.Release()
	ctx, cancel := context.WithTimeout(ctx, 2*p.settings.limits().AttemptTimeout) // to connect, and to get an answer
	defer cancel()
	return true, p.Attempt(ctx, exit.Proxy, nil, send)
}
