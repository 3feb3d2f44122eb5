package runsummary

import (
	"fmt"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// describeLostHosts returns the concern about the hosts that have failed throughout, or "" if they are a small part of
// the crawl. withReferer is that of runlink.Traffic.
//
// Those hosts must be a tenth of the hosts, which a broad crawl's dead ones are not, and a tenth of the requests, which
// one broken link is not. But a dead site gives the crawler no links, so it gets no more requests than a broken link
// does, however many pages it has. In a crawl of a few hosts, one lost start URL is therefore enough. That does not
// hold for a longer list, of which a tenth or more is often dead.
//
// In a short crawl, the retries of one broken link are a tenth of the requests, so such a host is never lost.
//
// What a rule has refused was never to be sent. It is no failure, and must not make the failures look few.
func describeLostHosts(all hosts, withReferer runlink.Schemes) string {
	var askedHosts int64
	var hasLostStart bool
	var requests, lostRequests int64
	failuresByLostHost := map[string]int64{}
	for name, host := range all {
		failures := failuresAt(host)
		// Others does not tell which of its hosts have failed. The many before it are a fair sample.
		if name == runlink.Others || host.Served+failures == 0 {
			continue
		}
		askedHosts++
		requests += host.Served + failures

		// A site that turns the crawler away often serves its robots.txt all the same.
		hasServedPage := host.Served > host.RobotsServed
		if hasServedPage || failures == 0 || host.IsOneBrokenLink() {
			continue
		}
		failuresByLostHost[name] = failures
		lostRequests += failures
		if hasLostStartURL(host, withReferer) {
			hasLostStart = true
		}
	}

	lostHosts := len(failuresByLostHost)
	areMainPart := isMainShare(int64(lostHosts), askedHosts) && isMainShare(lostRequests, requests)
	isOneOfFew := hasLostStart && isMainShare(1, askedHosts)
	if !areMainPart && !isOneOfFew {
		return ""
	}

	whole := explain.Plural(int(askedHosts), "host")
	if all[runlink.Others] != nil {
		whole = "the first " + whole
	}
	return fmt.Sprintf("no page has come from %d of %s: %s",
		lostHosts, whole, someOf(mostFrequentFirst(failuresByLostHost), false))
}

// failuresAt counts the lost requests that were allowed to go to a host.
func failuresAt(host *runlink.Host) (failures int64) {
	for _, loss := range host.Losses {
		failures += loss.Results().Requests
	}
	return failures
}

// hasLostStartURL reports whether a page was lost to which no link has led. A missing Referer shows that only if the
// crawler sends one for links. It must have done so with the same scheme, because a link from an HTTPS page to an HTTP
// page gets none.
func hasLostStartURL(host *runlink.Host, withReferer runlink.Schemes) bool {
	return host.LostWithoutReferer&withReferer != 0
}

func isMainShare(part, whole int64) bool {
	return part > 0 && float64(part)/float64(whole) >= sitestats.MainShare
}
