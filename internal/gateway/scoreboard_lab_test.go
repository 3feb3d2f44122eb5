package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// rulesOfInit are those that "init --agent" writes.
const rulesOfInit = `[{match: "*", robots: obey, rate: 1/s, assetRate: 10/s, pauseStatus: [502, 503, 504],
	banStatus: [403]}]`

// scoreLab is some gateways with the settings of "init --agent", and the exits to a simulated site.
type scoreLab struct {
	*networkLab
	gateways []*lab
	port     *runport.Port // nil outside a run

	siteMu sync.Mutex // also guards what server calls
	server server
	log    []logLine
}

// logLine is a line in the site's log.
type logLine struct {
	at      time.Time
	refused bool // or not answered before the client left
	try
}

// simulateCrawls runs test with gateways that suit c. Several of them are peers, and serve no run.
func simulateCrawls(t *testing.T, c crawl, gateways int, test func(*testing.T, *scoreLab)) {
	simulateRobots(t, func(t *testing.T, inner *robotsLab) {
		l := &scoreLab{networkLab: &networkLab{robotsLab: inner}}
		l.useSites(cmp.Or(c.rules, rulesOfInit))
		l.opts.Limits.SiteWait = cmp.Or(c.siteWait, 2*time.Minute)
		l.opts.SharedRate = true
		l.opts.HealthTarget = healthHost + ":443"
		l.setFault(func(host string) string { return l.faultOf(host) })
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == robots.Path {
				_, _ = fmt.Fprintf(w, "User-agent: *\nCrawl-delay: %g\n", c.crawlDelay.Seconds())
				return
			}
			if req.Host != otherSite { // which serves every request, and has no log
				l.servePage(w, req)
			}
		}
		l.upstreams = []*testUpstream{l.upstream("a", l.behindNetwork(l.tunnelsToSite("a")))}

		l.startGateways(gateways)
		if gateways == 1 && !c.outsideRun && !c.reports {
			l.startRun()
		}
		test(t, l)
	})
}

func (l *scoreLab) startRun() {
	l.port = new(runport.Port)
	l.attachIntercepting(l.port)
}

// restart replaces the only gateway with one that has no state.
func (l *scoreLab) restart() {
	l.stop()
	<-l.stopped
	l.lab = l.successor()
	l.buffered = true
	l.startGateways(1)
	if l.port != nil {
		l.startRun()
	}
}

func (l *scoreLab) startGateways(count int) {
	if count == 1 {
		l.start(l.upstreams...)
		l.gateways = []*lab{l.lab}
		return
	}
	peers := &peerLab{first: l.lab, exits: l.upstreams, cut: map[[2]int]bool{}}
	for number := range count {
		l.gateways = append(l.gateways, peers.start(number))
	}
	advance(5 * time.Second) // in which they meet
}

func (l *scoreLab) faultOf(host string) string {
	l.siteMu.Lock()
	defer l.siteMu.Unlock()
	if host != healthHost && l.server.lacksName != nil && l.server.lacksName() {
		return squidNoName
	}
	return ""
}

func (l *scoreLab) servePage(w http.ResponseWriter, req *http.Request) {
	var t try
	t.page, _ = strconv.Atoi(strings.TrimPrefix(req.URL.Path, "/"))
	t.number, _ = strconv.Atoi(req.Header.Get("X-Try"))

	l.siteMu.Lock()
	status, took := l.server.answer(t.page, w.Header())
	line := len(l.log)
	l.log = append(l.log, logLine{at: time.Now(), refused: status != http.StatusOK, try: t})
	l.siteMu.Unlock()

	select {
	case <-time.After(took + t.tieBreak()):
		w.WriteHeader(status)
	case <-req.Context().Done():
		l.siteMu.Lock()
		defer l.siteMu.Unlock()
		l.log[line].refused = true
	}
}

// play runs a crawl of a site, and returns the lines that it has added to the site's log.
func (l *scoreLab) play(c crawl, s server) (crawlOutput, []logLine) {
	l.siteMu.Lock()
	l.server = s
	first := len(l.log)
	l.siteMu.Unlock()

	output := c.run(l)

	l.siteMu.Lock()
	defer l.siteMu.Unlock()
	return output, slices.Clone(l.log[first:])
}

// logOf is play for a test that judges only by the site's log.
func (l *scoreLab) logOf(c crawl, s server) []logLine {
	_, log := l.play(c, s)
	return log
}

// fullRateAt returns the time from which the site has had one request a second.
func fullRateAt(log []logLine) time.Time {
	i := len(log) - 1
	for i > 0 && log[i].at.Sub(log[i-1].at) <= time.Second {
		i--
	}
	return log[i].at
}

func countRefused(log []logLine) int {
	return len(slices.DeleteFunc(slices.Clone(log), func(line logLine) bool { return !line.refused }))
}
