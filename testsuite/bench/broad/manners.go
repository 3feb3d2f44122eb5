package broad

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// manners makes the crawler of the baseline polite. It keeps the rate, robots.txt and Retry-After. It understands only
// as much of them as the pages of a web need.
type manners struct {
	send    func(ctx context.Context, address string) (answer, error)
	sites   sync.Map // of *siteTurns
	origins sync.Map // of *originRules
}

type siteTurns struct {
	mu   sync.Mutex
	next time.Time
}

type originRules struct {
	mu      sync.Mutex
	isKnown bool
	rules   rules
}

type rules struct {
	forbidsPrivate bool
	delay          time.Duration
}

func (m *manners) get(ctx context.Context, address string) (answer, error) {
	u, err := url.Parse(address)
	if err != nil {
		return answer{}, err
	}
	r, err := m.rulesOf(ctx, u)
	if err != nil {
		return answer{}, err
	}
	if r.forbidsPrivate && strings.HasPrefix(u.Path, privatePath) {
		return answer{}, errors.New("disallowed")
	}
	return m.sendInTurn(ctx, u, max(ruleSpacing, r.delay))
}

// rulesOf fetches an origin's robots.txt, unless that has succeeded before.
func (m *manners) rulesOf(ctx context.Context, page *url.URL) (rules, error) {
	entry, _ := m.origins.LoadOrStore(page.Host, new(originRules))
	origin, _ := entry.(*originRules)
	origin.mu.Lock()
	defer origin.mu.Unlock()
	if origin.isKnown {
		return origin.rules, nil
	}
	a, err := m.sendInTurn(ctx, &url.URL{Scheme: page.Scheme, Host: page.Host, Path: robotsPath}, ruleSpacing)
	switch {
	case err != nil:
		return rules{}, err
	case a.status >= http.StatusInternalServerError:
		return rules{}, fmt.Errorf("robots.txt has the status %d", a.status)
	case a.location != "":
		target, err := url.Parse(a.location)
		if err != nil {
			return rules{}, err
		}
		origin.rules, err = m.rulesOf(ctx, target)
		if err != nil {
			return rules{}, err
		}
	default:
		origin.rules = parseRules(string(a.body))
	}
	origin.isKnown = true
	return origin.rules, nil
}

func parseRules(text string) rules {
	r := rules{forbidsPrivate: strings.Contains(text, "Disallow: "+privatePath+"\n")}
	if _, seconds, found := strings.Cut(text, "Crawl-delay: "); found {
		r.delay, _ = time.ParseDuration(strings.TrimSpace(seconds) + "s")
	}
	return r
}

// sendInTurn waits for the site's next turn. spacing is the time that must follow the request.
func (m *manners) sendInTurn(ctx context.Context, u *url.URL, spacing time.Duration) (answer, error) {
	entry, _ := m.sites.LoadOrStore(siteOf(u.Host), new(siteTurns))
	site, _ := entry.(*siteTurns)
	site.mu.Lock()
	defer site.mu.Unlock()
	if err := sleep.For(ctx, time.Until(site.next)); err != nil {
		return answer{}, err
	}
	site.next = time.Now().Add(spacing)
	a, err := m.send(ctx, u.String())
	if a.status == http.StatusTooManyRequests {
		site.next = timing.Latest(site.next, time.Now().Add(retryAfter))
	}
	return a, err
}
