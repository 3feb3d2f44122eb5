package broad

import (
	"fmt"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const (
	robotsPath = "/robots.txt"
	// jitter is how much earlier than its turn a request may seem to arrive, because the previous one needed a connection.
	jitter = 400 * time.Millisecond
)

// siteLog is what the sites have seen. The zero value is empty.
type siteLog struct {
	mu      sync.Mutex
	sites   map[string]siteState
	origins map[string]time.Time // the end of each one's Crawl-delay
	// robotsFetches includes those that were redirected.
	robotsFetches int
	brokenRules   []string
}

type siteState struct {
	nextPage   time.Time // the earliest that is polite
	hasRefused bool
}

// record judges a request, and reports whether the site answers it with 429.
func (l *siteLog) record(h host, origin, path string) (isRefused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sites == nil {
		l.sites = map[string]siteState{}
		l.origins = map[string]time.Time{}
	}
	now := time.Now()
	site := l.sites[h.name]
	delayEnds := l.origins[origin]
	l.origins[origin] = now
	if early := timing.Latest(site.nextPage, delayEnds).Sub(now); early > jitter {
		l.brokenRules = append(l.brokenRules, fmt.Sprintf("%s%s came %s early", origin, path, early))
	}
	if h.forbids(path) {
		l.brokenRules = append(l.brokenRules, origin+path+" is disallowed")
	}

	site.nextPage = now.Add(ruleSpacing)
	switch {
	case path == robotsPath:
		l.robotsFetches++
	case h.kind == limiting && path == "/1" && !site.hasRefused:
		isRefused = true
		site.hasRefused = true
		site.nextPage = now.Add(retryAfter)
	case h.kind != parked:
		l.origins[origin] = now.Add(h.crawlDelay)
	}
	l.sites[h.name] = site
	return isRefused
}

// verdict returns the fetches of robots.txt for each live origin, and the requests that were not polite.
func (l *siteLog) verdict() (fetchesPerOrigin float64, brokenRules []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return float64(l.robotsFetches) / float64(len(l.origins)), l.brokenRules
}
