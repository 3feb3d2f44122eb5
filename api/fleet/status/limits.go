package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// This file words what site rules, robots.txt and peers do to a crawl. A refusal by deny, by a token's sites or by a
// path in robots.txt is what the operator or the site has asked for, and is no problem while the crawl goes on.

// recovery is how long after the last refusal a success shows that the refusals have ended.
const recovery = time.Minute

// The gateway's answers to a request that got no turn in time, and to one that got no exit.
const (
	statusTooManyRequests = 429
	statusUnavailable     = 503
)

// isStillRefused reports whether a rule has refused t's requests recently. Like a run of failures, that ends with a
// success a minute after the last refusal, or else after ten minutes. A crawler that is refused often exits at once,
// and its user must still find the reason some minutes later.
func (in Input) isStillRefused(t v1.Traffic, rule v1.Rule) bool {
	last, isRecent := t.LastRefusals[rule]
	return isRecent && !in.hasRecovered(t, last)
}

// hasRecovered reports whether a request has succeeded a minute or more after the last trouble.
func (in Input) hasRecovered(t v1.Traffic, last time.Time) bool {
	sinceRecovery := in.Now.Sub(last) - recovery
	return sinceRecovery > 0 && succeededWithin(t, sinceRecovery)
}

// succeededWithin reports whether a request has succeeded in the latest steps, which cover about d.
func succeededWithin(t v1.Traffic, d time.Duration) bool {
	steps := int(d/sitestats.Step) + 1
	n := min(len(t.RecentRequests), len(t.RecentFailures))
	for i := max(n-steps, 0); i < n; i++ {
		if t.RecentRequests[i] > t.RecentFailures[i] {
			return true
		}
	}
	return false
}

func (in Input) ruleProblems() []v1.FleetProblem {
	if in.Statistics == nil {
		return nil
	}
	var excluded, unreachable, disallowing []v1.FleetProblem
	for _, s := range in.Statistics.Sites {
		if s.Denied {
			continue
		}
		// The statistics do not say whether the rule of a subdomain has exits, only whether any rule has.
		mayHaveExits := s.ExitSelector != "" || in.Statistics.Limits.ExitRules > 0
		if mayHaveExits && in.isStillRefused(s.Traffic, v1.RuleExits) {
			excluded = append(excluded, excludedSite(s))
		}
		if p, found := in.unreachableRobots(s); found {
			unreachable = append(unreachable, p)
		}
		if p, found := in.disallowingRobots(s); found {
			disallowing = append(disallowing, p)
		}
	}
	return slices.Concat(
		in.weighByShare(excluded, "have rules that leave no exit", topCommand),
		in.weighByShare(unreachable, "do not serve their robots.txt", topCommand),
		in.weighByShare(disallowing, "disallow every page", topCommand),
	)
}

func excludedSite(s v1.SiteTraffic) v1.FleetProblem {
	name := explain.Clean(s.Name)
	rule := "The rule for one of its hosts has exits"
	if s.ExitSelector != "" {
		rule = "Its rule has exits: " + explain.Clean(s.ExitSelector)
	}
	return v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemExitsExcluded, Site: s.Name,
		Summary: "Requests to " + name + " are refused, because its rule leaves them no exit",
		Cause:   rule + ", and that matches no exit which the client's user name and token allow.",
		Next: "Correct exits in gateway.sites or the client's user name, or add such an exit. " +
			failedRequestsOf(name) + " shows which token is refused.",
	}
}

func isMissing(f v1.RobotsFile) bool { return f.Error != "" && f.DisallowsAll }

// lacksRobots reports whether a site's requests are not sent because its robots.txt cannot be fetched. That may soon
// pass, so the gateway answers them with 503, and they count as failures rather than as refusals.
func lacksRobots(s v1.SiteTraffic) bool {
	return s.Cause == "notSent" && slices.ContainsFunc(s.Robots, isMissing)
}

// unreachableRobots describes a robots.txt that cannot be fetched, while crawlers ask for the site.
func (in Input) unreachableRobots(s v1.SiteTraffic) (_ v1.FleetProblem, found bool) {
	i := slices.IndexFunc(s.Robots, isMissing)
	if i < 0 {
		i = slices.IndexFunc(s.Robots, func(f v1.RobotsFile) bool { return f.RulesUnknown })
	}
	if i < 0 {
		i = slices.IndexFunc(s.Robots, func(f v1.RobotsFile) bool { return f.Error != "" })
	}

	requests, _ := traffictext.Recent(s.Traffic)
	isRefused := lacksRobots(s) || in.isStillRefused(s.Traffic, v1.RuleRobots)
	isWanted := isRefused || requests > 0
	if i < 0 || !isWanted {
		return v1.FleetProblem{}, false
	}

	file := s.Robots[i]
	origin := explain.Clean(file.Origin)
	p := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemRobotsUnreachable, Site: s.Name,
		Summary: "The robots.txt of " + origin + " cannot be fetched",
		Cause:   "The gateway obeys an earlier copy.",
		Next: "Check the site's name and port by trying " + origin + "/robots.txt without the proxy. " +
			"The gateway tries again at a later request. " +
			shellquote.SiteAdvice("top", s.Name) + " shows the state of each exit.",
	}

	if file.DisallowsAll {
		p.Severity = criticalIf(isRefused && !succeededWithin(s.Traffic, recovery))
		p.Summary += ", so its pages are refused"
		p.Cause = "Without the file, the gateway must assume that the site disallows everything."
	}
	failure, fix := plaintext.SplitFix(file.Error)
	p.Cause += explain.Quoted("Error", failure)
	p.Next = cmp.Or(stepOf(fix), p.Next)

	if file.RulesUnknown {
		p.Summary = "The robots.txt of " + origin + " is refused, so no path is checked"
		p.Cause = "The gateway crawls the site only through the exits that were refused, and keeps asking for the file." +
			explain.Quoted("Error", failure)
		p.Next = "Try " + origin + "/robots.txt without the proxy. If you get a file, put a version and a contact URL " +
			"into gateway.identity.userAgent. If the site has none, as many object stores do not, give it robots: ignore."
	}
	return p, true
}

// disallowingRobots describes a robots.txt that disallows everything, while crawlers ask for the site. It is only a
// warning while another host of the site serves them.
func (in Input) disallowingRobots(s v1.SiteTraffic) (_ v1.FleetProblem, found bool) {
	i := slices.IndexFunc(s.Robots, func(f v1.RobotsFile) bool { return f.DisallowsAll && f.Error == "" })
	if i < 0 || !in.isStillRefused(s.Traffic, v1.RuleRobots) {
		return v1.FleetProblem{}, false
	}
	agent := "every crawler that it does not name"
	if name := in.Statistics.Limits.RobotsAgent; name != "" && name != "*" {
		agent = explain.Clean(name)
	}
	return v1.FleetProblem{
		Severity: criticalIf(!succeededWithin(s.Traffic, recovery)), Kind: v1.ProblemRobotsDisallowsAll, Site: s.Name,
		Summary: "The robots.txt of " + explain.Clean(s.Robots[i].Origin) + " disallows every page",
		Cause:   "It does so for " + agent + ", so the gateway refuses the requests.",
		Next: "Take the site out of the crawl, or give it deny: true in gateway.sites. " +
			"If its owner has allowed your crawl, give it robots: ignore.",
	}, true
}

// waitsForDelay reports whether a site's requests fail because they time out in the queue behind its Crawl-delay.
func (in Input) waitsForDelay(s v1.SiteTraffic) bool {
	delay := traffictext.CrawlDelay(s)
	rateIsSlower := s.RateLimit > 0 && s.RateLimit < 1/delay
	if s.Cause != "notSent" || delay == 0 || rateIsSlower {
		return false
	}
	status := in.latestOwnStatus(s.Name)
	return status == 0 || status == statusTooManyRequests // and not, say, 503 for the lack of an exit
}

// waitedInQueue reports whether a site's requests are not sent because its rate holds them back.
func (in Input) waitedInQueue(s v1.SiteTraffic) bool {
	if in.hasLostOnlyWithoutExit() { // a client that leaves that wait gets no status either
		return false
	}
	for _, r := range in.latestRequests(s.Name) {
		if r.Error != "" {
			gotNoTurn := r.Status == 0 || r.Status == statusTooManyRequests
			hasRate := s.RateLimit > 0 || len(s.SubdomainRates) > 0
			return gotNoTurn && r.WaitSeconds > 0 && hasRate
		}
	}
	return false
}

// waitedForRobots reports whether the latest request to a site was cancelled while the gateway fetched its robots.txt.
func (in Input) waitedForRobots(s v1.SiteTraffic) bool {
	requests := in.latestRequests(s.Name)
	return len(requests) > 0 && requests[0].Status == 0 && strings.HasSuffix(requests[0].Error, plaintext.WaitedForRobots)
}

// lacksRuleExits reports whether a site's requests are not sent because its rule's exits match no ready proxy.
func (in Input) lacksRuleExits(s v1.SiteTraffic) bool {
	return s.ExitSelector != "" && in.latestOwnStatus(s.Name) == statusUnavailable
}

// latestOwnStatus returns the latest status with which the gateway has answered in place of a site, or 0.
func (in Input) latestOwnStatus(site string) int {
	for _, r := range in.latestRequests(site) {
		if r.Error != "" && r.Status != 0 {
			return r.Status
		}
	}
	return 0
}

func delayedSite(s v1.SiteTraffic, r run) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: criticalIf(r.isCritical()), Kind: v1.ProblemCrawlDelay, Site: s.Name, Since: s.FailingSince,
		Summary: fmt.Sprintf("%s requests to %s timed out while waiting for its Crawl-delay", r, explain.Clean(s.Name)),
		Cause: fmt.Sprintf("Its robots.txt allows one request every %s, for all crawlers together, and they send more.",
			traffictext.Delay(traffictext.CrawlDelay(s))),
		Next: "Send fewer requests to it at once, or let them wait longer with gateway.siteWait. " +
			"More exits do not help, because the delay is the site's.",
	}
}

// fewerExitsNote names the limits that may have left a site's requests without an exit. It begins with a space.
func (in Input) fewerExitsNote(s v1.SiteTraffic) (note string) {
	if s.ExitSelector != "" {
		note += " Its rule allows only the exits " + explain.Clean(s.ExitSelector) + "."
	}
	if stopped := in.stoppedProviders(); len(stopped) > 0 {
		note += " A budget has stopped the exits of " + listOf(stopped, explain.Clean) + "."
	}
	return note
}

// unenforcedProblems returns one problem for all hosts, because one change of the crawler fixes them all.
func (in Input) unenforcedProblems() []v1.FleetProblem {
	if in.Statistics == nil || len(in.Statistics.Unenforced) == 0 {
		return nil
	}

	var hosts, tokens []string
	var limits []v1.Limit
	for _, t := range in.Statistics.Unenforced {
		hosts = append(hosts, t.Host)
		tokens = append(tokens, t.Token)
		limits = append(limits, t.Limit)
	}
	hosts = distinct(hosts)
	limits = distinct(limits)
	names := listOf(hosts, explain.Clean)
	if len(in.Statistics.Unenforced) >= traffictext.DefaultLimit {
		names += " or more"
	}

	p := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemLimitUnenforced,
		Key:     v1.ProblemLimitUnenforced,
		Summary: "The gateway cannot enforce " + explain.Clean(traffictext.LimitNames(limits)) + " in tunnels to " + names,
		Cause: clientsWith(distinct(tokens)) + " open tunnels that it does not intercept. " +
			traffictext.WhyUnenforced(limits),
		Next: TunnelAdvice().next(),
	}
	if !slices.Contains(limits, v1.LimitRobotsPaths) {
		p.Next += " Or make the crawler use HTTP/1.1."
	}
	if len(hosts) == 1 {
		p.Site = hosts[0]
	}
	return []v1.FleetProblem{p}
}

func (in Input) peerProblems() []v1.FleetProblem {
	if in.Statistics == nil || len(in.Statistics.UnreachablePeers) == 0 {
		return nil
	}
	peers := in.Statistics.UnreachablePeers
	names := listOf(peers, func(g v1.Gateway) string { return explain.Clean(g.Name) })
	return []v1.FleetProblem{{
		Severity: v1.SeverityWarning, Kind: v1.ProblemPeerUnreachable, Gateway: peers[0].Name,
		Key:     v1.ProblemPeerUnreachable,
		Summary: "Limits cannot be shared with " + agree(len(peers), "gateway ", "gateways ") + names,
		Cause: "Gateways that are cut off from each other may together exceed a Crawl-delay, a shared rate or a budget, " +
			"and may miss a site's pause or ban." + explain.Quoted("Details", peers[0].Error),
		Next: "Check that each gateway runs this release, lists the others in gateway.peers, and reaches their ports. " +
			"If one is gone for good, remove it from that setting.",
	}}
}
