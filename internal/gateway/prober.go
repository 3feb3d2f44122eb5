package gateway

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/banwatch"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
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
		return p.ProbeTunnel(ctx, u, l, hostport)
	})
}

// CheckSite contacts the site as the client did. For plain HTTP, that is a HEAD request for robots.txt, which
// every crawler may fetch. A tunnel would not do, because many proxies allow none to port 80.
func (p *prober) CheckSite(ctx context.Context, c balancer.SiteCheck) (sent bool, failure *proxyerr.Error) {
	d := c.Destination
	own := ownRequest{site: p.admission.Site(d.Host, d.Site), exit: c.Candidate, route: upstream.Route{Target: d.Target}}
	if !d.Plain {
		return p.inTurn(ctx, own, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
			return p.CheckTunnel(ctx, u, l, d.Target, c.WantData)
		})
	}
	own.page = ownPage(http.MethodHead, d.Target, robots.Path, p.settings.Load().ownUserAgent(c.UserAgent))
	own.page.Header.Set("Cache-Control", "no-cache") // an answer from the proxy's cache would show nothing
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
	return &http.Request{
		Method:     method,
		URL:        &url.URL{Scheme: upstream.SchemeHTTP, Host: strings.TrimSuffix(to.String(), ":80")},
		RequestURI: escapeURL(pathAndQuery),
		ProtoMajor: 1,
		ProtoMinor: 1,
		Header:     http.Header{"User-Agent": {userAgent}},
	}
}

// escapeURL escapes what a site may have left in a URL, but a request cannot have: spaces, bytes that are not printable
// ASCII, and a "%" that starts no escape. net/url keeps those in a query, and refuses some of them in a path.
func escapeURL(text string) string {
	var out strings.Builder
	for i := range len(text) {
		c := text[i]
		isValid := c > ' ' && c <= '~'
		if c == '%' {
			_, err := url.PathUnescape(text[i:min(i+len("%00"), len(text))])
			isValid = err == nil
		}
		if isValid {
			out.WriteByte(c)
		} else {
			fmt.Fprintf(&out, "%%%02X", c)
		}
	}
	return out.String()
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
		mayBeExitsError := own.route.TLSName == "" && own.site.MayBeExitsError(own.exit.ExitID, resp)
		if !mayBeExitsError {
			own.site.Observe(own.exit.ExitID, start, resp)
		}
		if own.read != nil {
			own.read(resp)
		}
		return nil
	}
	sent, failure = p.inTurn(ctx, own, send)
	return status, sent, failure
}

// inTurn makes one attempt through own's exit, if the site's limits allow it.
func (p *prober) inTurn(
	ctx context.Context, own ownRequest, send upstream.SendFunc,
) (sent bool, failure *proxyerr.Error) {
	if !p.allows(own) {
		return false, nil
	}
	turn, granted := own.site.AwaitOwnTurn(ctx, own.exit.ExitID)
	if !granted {
		return false, nil
	}
	if !p.allows(own) { // that can change during the wait
		turn.Cancel()
		return false, nil
	}
	defer turn.Release()
	ctx, cancel := context.WithTimeout(ctx, 2*p.settings.limits().AttemptTimeout) // to connect, and to get an answer
	defer cancel()
	return true, p.Attempt(ctx, own.exit.Proxy, nil, send)
}

func (p *prober) allows(own ownRequest) bool {
	isBanned := p.opts.Bans.For(own.route.Target.Host)
	return own.site.Allows(own.exit) && !isBanned(own.exit.ExitID)
}
