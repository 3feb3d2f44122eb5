package runsummary

import (
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// describeOutages returns a text about the requests that were lost because a host was away for a while, or "" if they
// are a small part of the crawl. A second run would get those pages, which it would not for a dead link.
func describeOutages(all hosts) string {
	others := all[runlink.Others] // which mixes working hosts with dead ones
	matches := func(host *runlink.Host, l runlink.Loss) bool { return host != others && isOutage(host, l) }
	l := all.lost(matches)
	requests := all.results().Requests
	if !status.AreManyLosses(l.requests, requests) {
		return ""
	}

	byCause := map[string]int64{}
	for _, host := range all {
		for _, loss := range host.Losses {
			if matches(host, loss) {
				byCause[describeCause(loss.Unreached)] += loss.Count
			}
		}
	}
	return fmt.Sprintf("%d of %d requests were lost while %s could not be reached (%s)",
		l.requests, requests, l.names(), strings.Join(mostFrequentFirst(byCause), ", "))
}

// isOutage finds a failure that can pass, at a host that has also served a page.
func isOutage(host *runlink.Host, l runlink.Loss) bool {
	cause := proxyerr.Unreached(l.Unreached)
	canPass := cause != "" && cause != proxyerr.ForbiddenPort && !cause.IsInTLS()
	return canPass && host.Served > host.RobotsServed
}
