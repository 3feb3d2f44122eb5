package sitesapi

import (
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/provider/price"
)

// causes are the keys of v1.Traffic.Failures.
var causes = map[sitestats.Outcome]string{
	sitestats.Denied: "denied", sitestats.RateLimited: "rateLimited", sitestats.SiteError: "siteError",
	sitestats.ExitError: "exitError", sitestats.NotSent: "notSent",
}

func statisticsOf(r sitestats.Report, prices price.ByProvider) v1.Statistics {
	s := v1.Statistics{
		Since: r.Since.UTC(), Total: trafficOf(r.Total, prices), Sites: make([]v1.SiteTraffic, len(r.Sites)),
		Exits: listOf(r.Exits, prices), Tokens: listOf(r.Tokens, prices), Ejected: r.Ejected,
		SiteCount: r.SiteCount, ForgottenRequests: r.Forgotten, History: historyOf(r.History),
		ProviderBytes: r.Total.ProviderBytes, Limits: r.Limits, UnreachablePeers: r.UnreachablePeers,
		Signing: r.Signing,
	}
	for _, budget := range r.Budgets {
		if budget.Provider != "" {
			budget.Cost, _ = prices.Traffic(map[string]int64{budget.Provider: budget.UsedBytes})
		}
		s.Budgets = append(s.Budgets, budget)
	}
	for i, site := range r.Sites {
		s.Sites[i] = v1.SiteTraffic{
			Traffic: trafficOf(site.Summary, prices), Exits: listOf(site.Exits, prices),
			PausedUntil: site.PausedUntil.UTC(), Rate: site.Rate, RateLimit: site.RateLimit, ExitStates: site.ExitStates,
			RateLimitShared: site.RateLimitShared, Denied: site.Denied, ExitSelector: site.ExitSelector, Robots: site.Robots,
			Signed: site.Signed,
		}
	}
	return s
}

func historyOf(h sitestats.History) v1.TrafficHistory {
	history := v1.TrafficHistory{StepSeconds: int(h.Step / time.Second), Points: make([]v1.TrafficPoint, len(h.Points))}
	for i, p := range h.Points {
		history.Points[i] = v1.TrafficPoint{At: p.At.UTC(), Requests: p.Requests, Failures: p.Failed, Bytes: p.Bytes}
	}
	return history
}

func statusesOf(counts map[int]int64) map[string]int64 {
	statuses := make(map[string]int64, len(counts))
	for status, n := range counts {
		name := strconv.Itoa(status)
		if status == sitestats.OtherStatus {
			name = "other"
		}
		statuses[name] = n
	}
	return statuses
}

func listOf(summaries []sitestats.Summary, prices price.ByProvider) []v1.Traffic {
	list := make([]v1.Traffic, len(summaries))
	for i, s := range summaries {
		list[i] = trafficOf(s, prices)
	}
	return list
}

func trafficOf(s sitestats.Summary, prices price.ByProvider) v1.Traffic {
	t := v1.Traffic{
		Name: s.Name, Proxy: s.Proxy, Requests: s.Requests, Failures: map[string]int64{}, Cause: causes[s.Cause],
		RecentRequests: make([]int64, len(s.Recent)), RecentFailures: make([]int64, len(s.Recent)),
		FailingSince: s.FailingSince.UTC(), MedianSeconds: s.Median.Seconds(), P95Seconds: s.P95.Seconds(),
		SentBytes: s.Sent, ReceivedBytes: s.Received, Statuses: statusesOf(s.Statuses),
		Refusals: s.Refusals, LastRefusals: s.LastRefusals,
	}
	for outcome, cause := range causes {
		if n := s.Outcomes[outcome]; n > 0 {
			t.Failures[cause] = n
		}
	}
	for i, p := range s.Recent {
		t.RecentRequests[i], t.RecentFailures[i] = int64(p.Requests), int64(p.Failed)
	}
	t.Cost, t.UnpricedBytes = prices.Traffic(s.ProviderBytes)
	return t
}
