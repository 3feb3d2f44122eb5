package pacing

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

// directIP is where a request comes from if it has not passed through an exit.
const directIP = "127.0.0.1"

// score is what happened to one site.
type score struct {
	// These count the crawler's requests and pages.
	served, turnedAway, givenUp int
	direct                      int // requests from directIP

	failedVisitors int
	visitorWaits   []float64 // in seconds, of all visitors
}

// newScore counts what the crawler did within duration of its first request. Other visitors come only in that time.
func newScore(requests []loggedRequest, givenUp []time.Time, duration time.Duration) (s score) {
	var crawl []loggedRequest
	for _, r := range requests {
		if r.path != visitorPath {
			crawl = append(crawl, r)
			continue
		}
		s.visitorWaits = append(s.visitorWaits, r.wait.Seconds())
		if r.status != http.StatusOK {
			s.failedVisitors++
		}
	}
	if len(crawl) == 0 {
		return s
	}

	first := slices.MinFunc(crawl, func(a, b loggedRequest) int { return a.arrived.Compare(b.arrived) })
	end := first.arrived.Add(duration)
	for _, r := range crawl {
		if !r.arrived.Before(end) {
			continue
		}
		if r.status == http.StatusOK {
			s.served++
		} else {
			s.turnedAway++
		}
		if r.clientIP == directIP {
			s.direct++
		}
	}
	for _, at := range givenUp {
		if at.Before(end) {
			s.givenUp++
		}
	}
	return s
}

type scoreTable map[pair]score

// checkControls fails if the sites or the crawlers were not what the table says, so that its figures mean nothing.
func (t scoreTable) checkControls(duration time.Duration) error {
	// In less time, a fixed delay may not reach a broken page or fill the slow site's queue.
	const timeToMeetTrouble = time.Minute

	var errs []error
	for _, p := range pairs() {
		fail := func(format string, args ...any) {
			errs = append(errs, fmt.Errorf("control: %s site, %s: %s", p.kind, p.crawler, fmt.Sprintf(format, args...)))
		}
		s := t[p]
		if s.served == 0 {
			fail("no page was served")
		}
		if sent := len(p.kind.visitorArrivals(duration)); len(s.visitorWaits) != sent {
			fail("the log has %d of %d visitors", len(s.visitorWaits), sent)
		}
		if p.crawler == underRun && s.direct > 0 {
			fail("%d requests bypassed the exits", s.direct)
		}
		if p.kind == healthy && s.turnedAway > 0 {
			fail("%d requests were turned away", s.turnedAway)
		}
		mustMeetTrouble := p.kind != healthy && p.crawler == fixedDelay && duration >= timeToMeetTrouble
		if mustMeetTrouble && s.turnedAway == 0 {
			fail("no request was turned away")
		}
	}
	return errors.Join(errs...)
}

// markdown returns the table of docs/internals/performance.md.
func (t scoreTable) markdown() string {
	lines := []string{
		"| Site | Scrapy with | Pages served | Requests turned away | Pages given up " +
			"| Other visitors that failed | Their median wait |",
		"|---|---|---|---|---|---|---|",
	}
	for _, p := range pairs() {
		s := t[p]
		var kind, visitors, wait string
		if p.crawler == crawlerKinds[0] {
			kind = string(p.kind)
		}
		if len(s.visitorWaits) > 0 {
			visitors = fmt.Sprintf("%d of %d", s.failedVisitors, len(s.visitorWaits))
		}
		if p.kind == slow {
			wait = fmt.Sprintf("%.1f s", runner.Median(s.visitorWaits))
		}
		line := fmt.Sprintf("| %s | %s | %d | %d | %d | %s | %s |",
			kind, p.crawler, s.served, s.turnedAway, s.givenUp, visitors, wait)
		lines = append(lines, strings.ReplaceAll(line, "  ", " "))
	}
	return strings.Join(lines, "\n") + "\n"
}
