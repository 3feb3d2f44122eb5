package runsummary

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file warns of the requests that were given up because they had to wait in the gateway.

// wait is one reason to wait, which has one warning.
type wait struct {
	queue       runlink.Queue
	afterErrors bool // and not by the site's wish
}

// waits is in the order of the warnings.
var waits = []wait{
	{queue: runlink.QueueOfRate},
	{queue: runlink.QueueOfAssetRate},
	{queue: runlink.QueueOfCrawlDelay},
	{queue: runlink.QueueOfPause},
	{queue: runlink.QueueOfPause, afterErrors: true},
	{queue: runlink.QueueOfSlowdown},
	{queue: runlink.QueueOfSlowdown, afterErrors: true},
	{queue: runlink.QueueOfResponseTime},
	{queue: runlink.QueueOfConnections},
	{queue: runlink.QueueOfExit},
}

func (w wait) matches(l loss) bool {
	return w == wait{queue: l.Queue, afterErrors: l.ErrorStatus != 0} && !mayBeGone(l)
}

// mayBeGone finds the requests for which nothing has shown whether the host was down, or the exits' own network.
func mayBeGone(l loss) bool { return l.Queue == runlink.QueueOfExit && l.Unreached != "" }

// givenUp describes the losses to one wait.
type givenUp struct {
	wait
	lost
	late     int64
	assets   lost
	statuses map[string]bool // of the errors behind a pause
	spacings map[float64]bool
	// spacing and timeout are the longest, in seconds.
	spacing, timeout float64
}

func (all losses) givenUpIn(w wait) givenUp {
	g := givenUp{wait: w, lost: all.sum(w.matches), statuses: map[string]bool{}, spacings: map[float64]bool{}}
	g.assets = all.sum(func(l loss) bool {
		return w.matches(l) && (l.purpose == runlink.ForScript || l.purpose == runlink.ForOtherAsset)
	})
	for l, count := range all {
		if !w.matches(l) {
			continue
		}
		if l.IsLate {
			g.late += count
		}
		g.statuses[strconv.Itoa(l.ErrorStatus)] = true
		g.spacings[l.SpacingSeconds] = true
		g.spacing = max(g.spacing, l.SpacingSeconds)
		g.timeout = max(g.timeout, l.TimeoutSeconds)
	}
	return g
}

func (s *Summary) queueWarnings() (warnings []string) {
	for _, w := range waits {
		g := s.losses.givenUpIn(w)
		if g.requests == 0 {
			continue
		}
		requests := g.of("request", "to")
		if g.late > 0 {
			requests += fmt.Sprintf(", including %d whose turn came too late for the site's answer", g.late)
		}
		warnings = append(warnings, fmt.Sprintf("given up while waiting for %s: %s; %s", g.awaited(), requests, s.fixFor(g)))
	}
	if l := s.losses.sum(mayBeGone); l.requests > 0 {
		warnings = append(warnings, "given up because the exits found no name or no route: "+l.of("request", "to")+
			"; the exits were offline, or, unless health.target is set, the host may be gone or may reject the crawl")
	}
	return warnings
}

func (g givenUp) awaited() string {
	reason := " that the site had asked for"
	if g.afterErrors {
		statuses := strings.Join(slices.Sorted(maps.Keys(g.statuses)), ", ")
		reason = ", because the site has answered with server errors (" + statuses + ")"
	}
	switch g.queue {
	case runlink.QueueOfRate:
		return "a turn under the site's rate or concurrency"
	case runlink.QueueOfAssetRate:
		return "a turn under the site's assetRate"
	case runlink.QueueOfCrawlDelay:
		if len(g.spacings) > 1 {
			return fmt.Sprintf("a turn under Crawl-delays of up to %gs", g.spacing)
		}
		return fmt.Sprintf("a turn under the site's Crawl-delay of %gs", g.spacing)
	case runlink.QueueOfPause:
		return "the end of a pause" + reason
	case runlink.QueueOfSlowdown:
		return "a turn under a slowdown" + reason
	case runlink.QueueOfResponseTime:
		return "a turn at a site that is slow to answer"
	case runlink.QueueOfConnections:
		return "room in the gateway"
	default:
		return "an exit"
	}
}

// fixFor advises a higher rate only where that is the limit. A site's own wishes cannot be raised.
func (s *Summary) fixFor(g givenUp) string {
	hasLostFiles := g.assets.requests > 0
	switch {
	case g.queue == runlink.QueueOfExit:
		return `check the proxies of your list, or test a VM with "egressfleet doctor --create"`
	case g.queue == runlink.QueueOfConnections && s.workers == 1:
		return "raise gateway.maxConnectionsPerToken and gateway.maxConnections, or crawl when other crawlers do not"
	case g.queue == runlink.QueueOfConnections:
		return "send fewer requests at once"
	case g.queue == runlink.QueueOfPause: // it lasts as long for one request as for many, and beyond gateway.siteWait
		return "give the client more retries or " + describeTimeout(g.timeout) + ", or crawl that site later"
	case g.queue == runlink.QueueOfCrawlDelay && hasLostFiles:
		return "each of a page's files waits for that delay too, so let the browser block the images, fonts, styles and " +
			"scripts that the crawl does not need, and add the delay to the page's timeout for each other file"
	case g.queue == runlink.QueueOfRate && hasLostFiles:
		return s.fixForTurn(g) + "; to give a page's files a rate of their own, " + addRules(g.assets, "assetRate: 10/s")
	case g.queue == runlink.QueueOfResponseTime:
		return s.fixForTurn(g) + "; " + siterule.AdviceForSlowSite(g.named()...)
	default:
		return s.fixForTurn(g)
	}
}

// fixForTurn gives the timeout in which each of the command's requests gets its turn. One more turn allows for the
// fetch of robots.txt, and for the site's answer.
func (s *Summary) fixForTurn(g givenUp) string {
	seconds := max(g.timeout, float64(max(s.workers, 1)+1)*g.spacing)
	fix := "give the client " + describeTimeout(seconds)
	if seconds > s.SiteWait.Seconds() {
		fix += ", and set gateway.siteWait to as much"
	}
	if s.workers == 1 {
		return fix
	}
	return "send fewer requests at once, or " + fix
}

// describeTimeout takes 0 if the figure is unknown, as in a tunnel.
func describeTimeout(seconds float64) string {
	if seconds == 0 {
		return "a longer timeout"
	}
	return fmt.Sprintf("a timeout of at least %.0fs", math.Ceil(seconds))
}
