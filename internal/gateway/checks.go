package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/sync/errgroup"
)

const (
	// maxChecks limits the concurrent checks that requests start, and separately the periodic pings.
	maxChecks       = 64
	maxQueuedChecks = 4 * maxChecks
)

// check tests whether an ejected or avoided upstream works again, so that no client's request is
// spent on finding out.
//
// A check follows a request that passed over the upstream and was served by another. The site is
// therefore known to work, the client was allowed to send it through this upstream, and a site that
// is no longer crawled gets no checks.
type check struct {
	member      *member
	destination destination
	userAgent   string // of the request, if it was plain HTTP
	wantData    bool   // an open tunnel is not enough
	start       outageCount
	// pingOnly marks another kind of check, which ejects a silent upstream. It needs only member.
	pingOnly bool
	// comparison is set for a third kind, which tests whether a site has banned the member's exit.
	comparison *comparison
}

// checkQueue holds at most one check for each upstream.
type checkQueue chan check

// add never blocks. A later request repeats a check that does not fit.
func (q checkQueue) add(c check) {
	if c.member.checking.Swap(true) {
		return
	}
	select {
	case q <- c:
	default:
		c.member.checking.Store(false)
	}
}

func newCheckGroup() *errgroup.Group {
	group := new(errgroup.Group)
	group.SetLimit(maxChecks)
	return group
}

func (g *Gateway) runChecks(ctx context.Context) {
	running := newCheckGroup()
	defer running.Wait() //nolint:errcheck // checks return no errors
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-g.checks:
			running.Go(func() error {
				defer c.member.checking.Store(false)
				g.runCheck(ctx, c)
				return nil
			})
		}
	}
}

func (g *Gateway) runCheck(ctx context.Context, c check) {
	m, e := c.member, c.member.ejection.Load()
	var passed bool
	v := g.visit(c.destination.Target, c.destination.site)
	defer v.endTurn()
	switch {
	case c.comparison != nil:
		g.compare(ctx, m, c.comparison)
		return
	case c.pingOnly:
		if e == nil && g.dialer.isSilent(ctx, m.upstream) {
			g.ejectFor(m, errSilent)
		}
		return
	case e != nil && e.unreachable:
		passed = g.dialer.ping(ctx, m.upstream) == nil
	case !g.awaitOwnTurn(ctx, &v, c.destination.Target, m):
		return
	default:
		passed = g.checkSite(ctx, c)
	}
	if e == nil {
		return
	}
	if m.endCheck(e, passed); !passed {
		e.recordFailedCheck(c.start, c.destination.site)
	}
}

// checkSite contacts the site with a tunnel or plain HTTP, as the request did, and records the result.
func (g *Gateway) checkSite(ctx context.Context, c check) (passed bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*g.opts.Limits.AttemptTimeout) // to connect, and to get an answer
	defer cancel()
	m, d := c.member, c.destination
	failure := g.attempt(ctx, new(request), m.upstream, func(ctx context.Context, u *upstream, l login) error {
		if d.plain {
			return g.plain.sendCheck(ctx, u, l, c)
		}
		return g.dialer.checkTunnel(ctx, u, l, c)
	})
	if failure == nil {
		m.succeed(d.site)
		g.blame(d, g.health.recordSuccess(d, m, proof{connects: true, carriesData: d.plain || c.wantData}))
		return true
	}
	g.health.recordFailedCheck(d, m.upstream)
	if isOwnFault(m, d, failure) {
		g.ejectFor(m, failure)
	}
	return false
}

// sendCheck sends a HEAD request for robots.txt, which every crawler may fetch. Any response of the site
// passes. A tunnel would not do, because many proxies allow none to port 80.
func (p *plainHTTP) sendCheck(ctx context.Context, u *upstream, l login, c check) error {
	to := route{request: &request{target: c.destination.Target}, upstream: u, login: l, replayable: true}
	req := &http.Request{
		Method: http.MethodHead, Header: http.Header{"User-Agent": {c.userAgent}},
		URL: &url.URL{Scheme: schemeHTTP, Host: strings.TrimSuffix(c.destination.String(), ":80"), Path: "/robots.txt"},
	}
	resp, err := p.send(ctx, req, to)
	if err == nil {
		_ = resp.Body.Close()
	}
	return err
}

// checkTunnel opens a tunnel. If the check wants data, it also starts a TLS handshake.
func (d *dialer) checkTunnel(ctx context.Context, u *upstream, l login, c check) error {
	conn, early, err := d.tunnel(ctx, u, l, c.destination.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	if !c.wantData || len(early) > 0 {
		return nil
	}
	answer := &firstRead{Conn: conn}
	config := &tls.Config{ServerName: c.destination.Host, MinVersion: tls.VersionTLS12}
	if err := tls.Client(answer, config).HandshakeContext(ctx); !answer.gotData {
		return err
	}
	return nil
}

// firstRead ends a connection at the first data from its peer.
type firstRead struct {
	net.Conn
	gotData bool
}

func (c *firstRead) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.gotData = c.gotData || n > 0; c.gotData {
		return 0, net.ErrClosed
	}
	return 0, err
}

// pingEjected pings unreachable upstreams whose backoff has ended, which needs no traffic. It starts
// at most maxChecks pings, from index next of the table, and returns where to go on.
func (g *Gateway) pingEjected(ctx context.Context, running *errgroup.Group, next int) int {
	members := g.inventory.current().members
	for end, started := next+len(members), 0; next < end && started < maxChecks; next++ {
		m := members[next%len(members)]
		e := m.ejection.Load()
		if e == nil || !e.unreachable || !m.backoffDue() || m.checking.Swap(true) {
			continue
		}
		if !running.TryGo(func() error {
			defer m.checking.Store(false)
			m.endCheck(e, g.dialer.ping(ctx, m.upstream) == nil)
			return nil
		}) {
			m.checking.Store(false)
			break
		}
		started++
	}
	return next % max(len(members), 1)
}
