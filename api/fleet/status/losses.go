package status

import (
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The owner is told once the fleet itself has lost one in lossShare of a crawl's requests, and more than fewLosses.
// That is much sooner than for a site's own failures, because the crawler would have got these pages without us.
const (
	lossShare = 20
	fewLosses = 5
)

// adviceForQueue is for requests that may have waited for a pause, which lasts as long for one request as for many.
const adviceForQueue = "After a pause, let the crawler retry them. If requests are lost without one, " +
	"send fewer at once, or raise the crawler's timeout and gateway.siteWait."

// describeLosses returns a text such as "8 of 90 requests were lost because no exit was available", or "" if they
// are too few to tell the owner of.
func describeLosses(l v1.Losses, token string) string {
	lost := l.InQueue + l.WithoutExit
	if lost <= fewLosses || lost*lossShare < l.Requests {
		return ""
	}
	// A tunnel's first request counts when the tunnel opens, which may no longer be recent when its loss still is.
	text := fmt.Sprintf("%d of %d requests%s were lost", lost, max(l.Requests, lost), withToken(token))
	switch {
	case l.WithoutExit == 0:
		return text + " in the gateway's queue"
	case l.InQueue == 0:
		return text + " because no exit was available"
	default:
		return fmt.Sprintf("%s: %d in the gateway's queue, and %d because no exit was available",
			text, l.InQueue, l.WithoutExit)
	}
}

// hasLostOnlyWithoutExit reports whether requests were recently lost for lack of an exit, and none in a queue.
func (in Input) hasLostOnlyWithoutExit() bool {
	var withoutExit, inQueue int64
	for _, t := range in.Statistics.Tokens {
		withoutExit += t.RecentLosses.WithoutExit
		inQueue += t.RecentLosses.InQueue
	}
	return withoutExit > 0 && inQueue == 0
}

// lossProblems describes the tokens whose requests the fleet has lost, over all their sites.
//
// Unlike a run of failures, such a problem stays for as long as the losses are recent, and no other problem replaces
// it. A short outage would otherwise be over before notify.after, and the owner would get no message.
func (in Input) lossProblems() (problems []v1.FleetProblem) {
	if in.Statistics == nil {
		return nil
	}
	for _, t := range in.Statistics.Tokens {
		losses := describeLosses(t.RecentLosses, t.Name)
		if losses == "" || len(problems) == maxAlike {
			continue
		}

		var causes, steps []string
		if t.RecentLosses.InQueue > 0 {
			causes = append(causes, "Requests were given up while they waited for a limit, a pause or a slowdown.")
			steps = append(steps, adviceForQueue)
		}
		if t.RecentLosses.WithoutExit > 0 {
			causes = append(causes, "Requests found no working exit that they were allowed to use.")
			steps = append(steps, `If exits still fail, "egressfleet doctor" checks them.`)
		}
		problems = append(problems, v1.FleetProblem{
			Severity: v1.SeverityWarning, Kind: v1.ProblemRequestsLost, Token: t.Name,
			Summary: "In the last 10 minutes, " + losses,
			Cause:   strings.Join(causes, " ") + " Their pages are missing, unless the crawler has tried them again.",
			Next:    strings.Join(steps, " ") + ` "egressfleet requests --failed" lists the latest failures.`,
		})
	}
	return problems
}
