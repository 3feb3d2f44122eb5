package runsummary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file warns of the requests that were given up because they had to wait in the gateway, unless a later try has
// got their page.

// queue is one reason to wait, and the advice for it.
type queue struct {
	matches      lossFilter
	awaited, fix string
}

func (s *Summary) queueWarnings() (warnings []string) {
	missing := s.hosts.withoutRecovered()
	for _, q := range s.queues() {
		l := missing.lost(q.matches)
		if l.requests == 0 {
			continue
		}
		requests := l.of("request", "to")
		late := missing.lost(func(host *runlink.Host, l runlink.Loss) bool {
			return l.LateAfter != "" && q.matches(host, l)
		})
		if late.requests > 0 {
			requests += fmt.Sprintf(", including %d whose turn came too late for the site's answer", late.requests)
		}
		warnings = append(warnings, fmt.Sprintf("given up while waiting for %s: %s; %s", q.awaited, requests, q.fix))
	}
	if l := missing.lost(isInDoubt); l.requests > 0 {
		warnings = append(warnings, "given up because the exits found no name or no route: "+l.of("request", "to")+
			"; the exits were offline, or, unless health.target is set, the host may be gone or may reject the crawl")
	}
	return warnings
}

// queues advises a higher rate only where that is the limit. A site's own wishes cannot be raised.
func (s *Summary) queues() []queue {
	forTurn := "raise the client's timeout and gateway.siteWait"
	forRoom := "raise gateway.maxConnectionsPerToken and gateway.maxConnections, or crawl when other crawlers do not"
	if s.workers != 1 {
		forTurn = "send fewer requests at once, or " + forTurn
		forRoom = "send fewer requests at once"
	}
	// A pause lasts as long for one request as for many, and a run waits for it beyond gateway.siteWait.
	const forPause = "give the client a longer timeout or more retries, or crawl that site later"
	const forExit = `check the proxies of your list, or test a VM with "egressfleet doctor --create"`

	forRate := forTurn
	if assets := s.hosts.lost(isAssetUnderRate); assets.requests > 0 {
		forRate += "; to give a page's files a rate of their own, " + addRules(assets, "assetRate: 10/s")
	}
	slowSites := s.hosts.lost(waitedFor(runlink.LostToResponseTime)).named()
	forSlowSite := forTurn + "; " + siterule.AdviceForSlowSite(slowSites...)

	delay := s.hosts.withoutRecovered().crawlDelay()
	forDelay := cmp.Or(delay.fix(s.workers, s.SiteWait), forTurn)
	pauseAfterErrors := pausedBy{serverErrors: true}.matches
	slowdownAfterErrors := pausedBy{serverErrors: true, inSlowdown: true}.matches
	return []queue{
		{waitedFor(runlink.LostToRate), "a turn under the site's rate or concurrency", forRate},
		{waitedFor(runlink.LostToAssetRate), "a turn under the site's assetRate", forTurn},
		{waitedFor(runlink.LostToCrawlDelay), "a turn under " + delay.describe(), forDelay},
		{pausedBy{}.matches, "the end of a pause that the site had asked for", forPause},
		{pauseAfterErrors, "the end of a pause, " + s.hosts.becauseOfErrors(pauseAfterErrors), forPause},
		{pausedBy{inSlowdown: true}.matches, "a turn under a slowdown that the site had asked for", forTurn},
		{slowdownAfterErrors, "a turn under a slowdown, " + s.hosts.becauseOfErrors(slowdownAfterErrors), forTurn},
		{waitedFor(runlink.LostToResponseTime), "a turn at a site that is slow to answer", forSlowSite},
		{waitedFor(runlink.LostToConnectionLimit), "room in the gateway", forRoom},
		{waitedFor(runlink.LostWithoutExit), "an exit", forExit},
	}
}

func waitedFor(cause runlink.Cause) lossFilter {
	return func(host *runlink.Host, l runlink.Loss) bool {
		return cmp.Or(l.LateAfter, l.Cause) == cause && !isInDoubt(host, l)
	}
}

// pausedBy is one of the kinds of runlink.LostToPause.
type pausedBy struct{ serverErrors, inSlowdown bool }

func (p pausedBy) matches(host *runlink.Host, l runlink.Loss) bool {
	kind := pausedBy{serverErrors: l.ErrorStatus != 0, inSlowdown: l.InSlowdown}
	return waitedFor(runlink.LostToPause)(host, l) && kind == p
}

// becauseOfErrors names the statuses behind some losses.
func (all hosts) becauseOfErrors(matches lossFilter) string {
	statuses := map[string]bool{}
	for _, host := range all {
		for _, loss := range host.Losses {
			if matches(host, loss) {
				statuses[strconv.Itoa(loss.ErrorStatus)] = true
			}
		}
	}
	listed := strings.Join(slices.Sorted(maps.Keys(statuses)), ", ")
	return "because the site has answered with server errors (" + listed + ")"
}

func isInDoubt(host *runlink.Host, l runlink.Loss) bool {
	return l.Cause == runlink.LostWithoutExit && host.MayBeGone
}

func isAssetUnderRate(host *runlink.Host, l runlink.Loss) bool {
	isAsset := l.Purpose == runlink.ForScript || l.Purpose == runlink.ForOtherAsset
	return isAsset && waitedFor(runlink.LostToRate)(host, l)
}
