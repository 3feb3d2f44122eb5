package gateway

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"
)

// The sites of TestModel_AllFeaturesTogether.
const (
	pacedSite   = "paced.invalid"   // has a rate and a concurrency, and asks for pauses
	defaultSite = "default.invalid" // has only siteRate, and asks for pauses
	restingSite = "resting.invalid" // asks single exits to pause
	flakySite   = "flaky.invalid"   // refuses requests at random
	banningSite = "banning.invalid" // bans exits
	bulkSite    = "bulk.invalid"    // is slow, and has hardly a limit
	quietSite   = "quiet.invalid"   // has a concurrency, and clients that do not use their turns

	crawlRules = `[{match: "*", banStatus: [403], retryBanned: %t},
		{match: paced.invalid, rate: 2, concurrency: 2}, {match: resting.invalid, backoff: exit},
		{match: flaky.invalid, rate: 100}, {match: banning.invalid, rate: 20}, {match: bulk.invalid, rate: 1000},
		{match: quiet.invalid, concurrency: 2}]`
	crawlSiteRate   = 0.5
	crawlTokenLimit = 8
	crawlPause      = 5 * time.Second
)

// arrival is a request as a site saw it.
type arrival struct {
	host, exit, query string
	token             string // empty for the gateway's own requests
	status            int
	start, end        time.Time // end is zero while it is under way
	clientLeaves      time.Time
}

func (a *arrival) underWayAt(t time.Time) bool {
	return !a.start.After(t) && (a.end.IsZero() || a.end.After(t))
}

// crawledSites plays all sites, and logs what they get.
type crawledSites struct {
	mu      sync.Mutex
	rand    *rand.Rand
	log     []*arrival
	bans    map[string]bool // the exits that banningSite refuses
	unlucky map[string]int  // each exit's random refusals in a row
}

func (s *crawledSites) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	_, _ = io.Copy(io.Discard, req.Body)
	a := &arrival{
		host: req.Host, exit: w.Header().Get("X-Exit"), query: req.URL.RawQuery,
		token: req.Header.Get("X-Token"), start: time.Now(),
	}
	a.clientLeaves, _ = time.Parse(time.RFC3339Nano, req.Header.Get("X-Leaves"))
	s.mu.Lock()
	a.status = s.status(a, req.URL.Path)
	s.log = append(s.log, a)
	s.mu.Unlock()

	if delay, err := time.ParseDuration(req.URL.Path[1:]); err == nil {
		select {
		case <-time.After(delay):
		case <-req.Context().Done():
		}
	}
	s.mu.Lock()
	a.end = time.Now()
	s.mu.Unlock()
	w.Header().Set("Retry-After", fmt.Sprint(crawlPause.Seconds()))
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, strings.Repeat("page", 100))
}

func (s *crawledSites) status(a *arrival, path string) int {
	switch {
	case path == "/limit":
		return http.StatusTooManyRequests
	case path == "/private", a.host == banningSite && s.bans[a.exit]:
		return http.StatusForbidden
	case a.host != flakySite:
		return http.StatusOK
	// The order of concurrent requests varies, so streaks are capped to keep chance out of the result.
	case s.rand.IntN(2) == 0 && s.unlucky[a.exit] < 6:
		s.unlucky[a.exit]++
		return http.StatusForbidden
	default:
		s.unlucky[a.exit] = 0
		return http.StatusOK
	}
}

// arrivals returns a copy of the log entries that match, oldest first.
func (s *crawledSites) arrivals(matches func(*arrival) bool) (list []*arrival) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.log {
		if matches(a) {
			list = append(list, new(*a))
		}
	}
	return list
}

func (s *crawledSites) at(host string) []*arrival {
	return s.arrivals(func(a *arrival) bool { return a.host == host })
}

// peak returns the most requests that were under way at once.
func peak(list []*arrival) (most int) {
	for _, a := range list {
		n := 0
		for _, other := range list {
			if other.underWayAt(a.start) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// exitToHandler returns an exit that takes both tunnels and plain requests to l.handler.
func (l *tlsLab) exitToHandler(name string) *testUpstream {
	tunnels := l.tunnelsToSite(name)
	plain := httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			defer cancel()
			silent(u, c)
		}()
		w := httptest.NewRecorder()
		w.Header().Set("X-Exit", name)
		l.handler(w, req.WithContext(ctx))
		_ = w.Result().Write(c)
	})
	return l.upstream(name, func(u *testUpstream, c net.Conn) {
		reader := bufio.NewReader(c)
		next := plain
		if start, _ := reader.Peek(1); string(start) == "C" {
			next = tunnels
		}
		next(u, rewoundConn{c, reader})
	})
}
