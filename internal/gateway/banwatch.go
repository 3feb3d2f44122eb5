package gateway

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// A status such as 403 can mean that the site has banned the exit, or that the page is forbidden for
// every client. Counting cannot tell them apart: a sticky id, or a crawl whose rhythm matches the
// rotation, brings one exit many forbidden pages in a row while the others succeed. So an exit is banned
// only after another exit was served a page that it was refused. With retryBanned, the clients' own
// requests show that. Otherwise the gateway requests the latest such page through both exits.

const (
	// refusalsToBan is how many responses in a row must have a ban's status.
	refusalsToBan = 3
	// comparisonInterval is the least time between two comparisons for one host and exit.
	comparisonInterval = 30 * time.Second
)

// banWatch counts the consecutive responses with a ban's status, by host and exit.
type banWatch struct {
	mu      sync.Mutex
	streaks *lru.Cache[hostExit, *streak]
}

type hostExit struct{ host, exit string }

type streak struct {
	refusals   int
	proven     int // refusals of a request that another exit was then served
	comparedAt time.Time
}

func newBanWatch() *banWatch { return &banWatch{streaks: lru.New[hostExit, *streak](maxRatedSites)} }

// reset ends an exit's streak.
func (w *banWatch) reset(host, exit string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.streaks.Peek(hostExit{host, exit}); ok {
		s.refusals, s.proven = 0, 0
	}
}

func (w *banWatch) suspects(host, exit string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, ok := w.streaks.Peek(hostExit{host, exit})
	return ok && s.refusals > 0
}

// verdict is what to do about an exit after a refusal.
type verdict int

const (
	verdictWait verdict = iota
	verdictCompare
	verdictBan
)

// add counts a refusal. proven says that another exit was served the same request.
func (w *banWatch) add(host, exit string, proven bool) verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, ok := w.streaks.Get(hostExit{host, exit})
	if !ok {
		s = new(streak)
		w.streaks.Add(hostExit{strings.Clone(host), exit}, s)
	}
	if s.refusals++; proven {
		s.proven++
	}
	switch {
	case s.proven >= refusalsToBan:
		s.refusals, s.proven = 0, 0
		return verdictBan
	case proven || s.refusals < refusalsToBan || time.Since(s.comparedAt) < comparisonInterval:
		return verdictWait
	default:
		s.comparedAt = time.Now()
		return verdictCompare
	}
}

// serves reports whether a status shows that the site lets the exit in.
func (v *visit) serves(status int) bool {
	return !v.rule.IsBan(status) && status != http.StatusTooManyRequests && status < http.StatusInternalServerError
}

// recordRefusal notes that m got a ban's status for req.
func (g *Gateway) recordRefusal(r *request, m *balancer.Candidate, req *http.Request, proven bool) {
	switch g.banWatch.add(r.target.Host, m.ExitID, proven) {
	case verdictBan:
		g.ban(m, r.target.Host)
	case verdictCompare:
		like := &request{
			grant: r.grant, selector: r.selector, target: r.target, interception: r.interception, visit: r.visit, refusedBy: m,
		}
		like.destination, like.visit.turn = r.destination, nil
		select {
		case g.comparisons <- &comparison{m, like, anonymousRequest(req)}:
		default:
		}
	case verdictWait:
	}
}

func (g *Gateway) ban(m *balancer.Candidate, host string) {
	if _, err := feedback.Domain("", host); err != nil { // the ban of a public suffix would cover other sites
		return
	}
	if g.opts.Bans.For(host)(m.ExitID) { // requests that were in flight have repeated the verdict
		return
	}
	g.balancer.Ban(m, host)
	g.metrics.bans.Inc()
	g.log.Warn("a site refuses an exit and serves others; banning it", slog.String("exit", m.Name),
		slog.String("site", host))
}

// comparison requests one page through a suspected exit and through another.
type comparison struct {
	suspect *balancer.Candidate
	request *request // selects the other exit as the client's request would
	page    *http.Request
}

// anonymousRequest returns a GET for the page of req, or for the front page if req is no GET. It has
// none of the client's credentials, which must not be seen from another address.
func anonymousRequest(req *http.Request) *http.Request {
	page := &http.Request{Method: http.MethodGet, Host: req.Host, Header: http.Header{}}
	page.URL = &url.URL{Scheme: req.URL.Scheme, Host: req.URL.Host, Path: "/"}
	if req.Method == http.MethodGet {
		page.URL.Path, page.URL.RawPath, page.URL.RawQuery = req.URL.Path, req.URL.RawPath, req.URL.RawQuery
	}
	for _, name := range []string{"User-Agent", "Accept", "Accept-Encoding", "Accept-Language"} {
		if value := req.Header.Get(name); value != "" {
			page.Header.Set(name, value)
		}
	}
	return page
}

// compare bans suspect if another exit is served the page and it is refused again.
func (g *Gateway) compare(ctx context.Context, suspect *balancer.Candidate, c *comparison) {
	v, host := &c.request.visit, c.request.target.Host
	other, err := g.begin(c.request).Next()
	if err != nil {
		return
	}
	if status, ok := g.fetchStatus(ctx, c, other); !ok || !v.serves(status) {
		return
	}
	status, ok := g.fetchStatus(ctx, c, suspect)
	if ok && v.rule.IsBan(status) {
		g.ban(suspect, host)
	}
	if ok {
		g.banWatch.reset(host, suspect.ExitID)
	}
}

func (g *Gateway) fetchStatus(ctx context.Context, c *comparison, m *balancer.Candidate) (status int, ok bool) {
	v, t := &c.request.visit, c.request.target
	defer v.endTurn()
	if !g.awaitOwnTurn(ctx, v, t, m) {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*g.opts.Limits.AttemptTimeout) // to connect, and to get an answer
	defer cancel()
	failure := g.dialer.Attempt(ctx, m.Proxy, nil, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
		sent, to := time.Now(), c.request.route(u, l, true)
		resp, err := g.transport.Send(ctx, c.page, to)
		if err == nil {
			status = resp.StatusCode
			g.observeRateLimit(v, t.Host, m, sent, resp)
			_ = resp.Body.Close()
		}
		return err
	})
	return status, failure == nil
}

func (g *Gateway) runComparisons(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-g.comparisons:
			running.Go(func() { g.compare(ctx, c.suspect, c) })
		}
	}
}
