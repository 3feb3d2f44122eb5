package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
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

const (
	// A site is failing once its current run of failures has minFailures, and they are at least one in
	// warningShare of the requests in that time. Every crawl has some failures, and they must not hide the real problems.
	minFailures   = sitestats.MinFailures
	warningShare  = sitestats.FailingShare
	criticalShare = 2

	topCommand = "egressfleet top"
)

// run is the requests of a site since its current run of failures began, but of at most the last 10 minutes.
type run struct{ requests, failures int64 }

func runOf(t v1.Traffic, now time.Time) (r run) {
	if t.FailingSince.IsZero() {
		return r
	}
	// The steps are not aligned with the run, so this may include one that precedes it.
	steps := int(max(now.Sub(t.FailingSince), 0)/sitestats.Step) + 2
	n := min(len(t.RecentRequests), len(t.RecentFailures))
	for i := max(n-steps, 0); i < n; i++ {
		if r.failures > 0 || t.RecentFailures[i] > 0 {
			r.requests += t.RecentRequests[i]
			r.failures += t.RecentFailures[i]
		}
	}
	return r
}

func (r run) isFailing() bool {
	return r.failures >= minFailures && r.failures*warningShare >= r.requests
}

func (r run) isCritical() bool { return r.failures*criticalShare >= r.requests }

func (r run) String() string { return fmt.Sprintf("%d of %d", r.failures, r.requests) }

func (in Input) gatewayProblems() []v1.FleetProblem {
	if in.Statistics == nil {
		return nil
	}
	return GatewaysDown(in.Statistics.Gateways)
}

// GatewaysDown describes those of an installation's gateways that have not answered.
func GatewaysDown(all []v1.Gateway) (problems []v1.FleetProblem) {
	anyAnswers := slices.ContainsFunc(all, hasAnswered)
	for _, g := range all {
		if hasAnswered(g) {
			continue
		}
		problems = append(problems, v1.FleetProblem{
			Severity: criticalIf(!anyAnswers), Kind: v1.ProblemGatewayDown, Gateway: g.Name,
			Summary: "Gateway " + explain.Clean(g.Name) + " does not answer, so its traffic is not shown",
			Cause:   "The request to it failed." + explain.Quoted("Details", g.Error),
			Next:    "Check that it runs, and read its log. If it is gone for good, remove it from gateway.peers.",
		})
	}
	return problems
}

// exitProblems names the exits that a gateway has ejected. A gateway notices a dead proxy long before a health probe
// does, and no health probe covers list entries.
//
// A proxy that is no longer ready is left out, because it has a problem of its own or is gone. That cannot be told
// while the list of proxies is stale, or missing after a restart without Temporal. So is an exit whose provider a
// budget has stopped, because the gateway would not use it anyway.
func (in Input) exitProblems() []v1.FleetProblem {
	if in.Statistics == nil {
		return nil
	}

	ready := map[string]bool{}
	providers := map[string]string{"": v1.ListProvider} // by ExitState.Proxy
	for _, p := range in.Proxies {
		name := p.Metadata.Namespace + "/" + p.Metadata.Name
		ready[name] = isReady(p)
		providers[name] = p.Spec.Provider
	}
	ejected := slices.DeleteFunc(slices.Clone(in.Statistics.Ejected), func(s v1.ExitState) bool {
		isNotReady := s.Proxy != "" && !in.Stale && !ready[s.Proxy]
		return isNotReady || slices.Contains(in.stoppedProviders(), providers[s.Proxy])
	})
	if len(ejected) == 0 {
		return nil
	}

	first := ejected[0]
	names := listOf(ejected, exitName)
	if len(in.Statistics.Ejected) >= traffictext.DefaultLimit {
		names += " or more"
	}
	p := v1.FleetProblem{
		Severity: criticalIf(in.areAllExits(ejected)), Kind: v1.ProblemExitFailing,
		Key:     v1.ProblemExitFailing,
		Summary: "The gateway cannot use " + agree(len(ejected), "exit ", "exits ") + names,
		Cause: "It has ejected " + exitName(first) + ", and checks it again by itself." +
			explain.Quoted("Error", first.Message),
		Next: "Correct the entry in the list of upstreams, or remove it.",
	}

	if first.Address == "" {
		p.Next += ` Its address is in the gateway's log, in the line "ejected an upstream".`
	}
	if namespace, name, isProxy := strings.Cut(first.Proxy, "/"); isProxy {
		p.Proxy = first.Proxy
		p.Next = fmt.Sprintf(`If it has hung, run "egressfleet replace %s". If every exit fails, `+
			"check that the firewall admits the gateway's machine.", argument(v1.Metadata{Namespace: namespace, Name: name}))
		_, fix := plaintext.SplitFix(first.Message)
		p.Next = cmp.Or(stepOf(fix), p.Next)
	}
	return []v1.FleetProblem{p}
}

// areAllExits reports whether the gateway is known to have no exit but these.
func (in Input) areAllExits(exits []v1.ExitState) bool {
	others := in.Statistics.ListEntryCount
	names := map[string]bool{}
	for _, s := range exits {
		names[s.Proxy] = true
		if s.Proxy == "" {
			others--
		}
	}
	hasOtherProxy := slices.ContainsFunc(in.Proxies, func(p *v1.Proxy) bool {
		return isReady(p) && !names[p.Metadata.Namespace+"/"+p.Metadata.Name]
	})
	return !in.Stale && !hasOtherProxy && others <= 0
}

func exitName(s v1.ExitState) string {
	if s.Address != "" {
		return explain.Clean(s.Name + " (" + s.Address + ")")
	}
	return explain.Clean(cmp.Or(strings.TrimPrefix(s.Proxy, "default/"), s.Name))
}

// latestRequests returns the counted requests to a site, newest first.
func (in Input) latestRequests(site string) (requests []v1.GatewayRequest) {
	for _, r := range slices.Backward(in.Requests) {
		isToSite := r.Host == site || strings.HasSuffix(r.Host, "."+site)
		if isToSite && isCounted(r) {
			requests = append(requests, r)
		}
	}
	return requests
}

// isCounted reports whether the statistics have r among the successes or the failures. They leave out the refusals of
// a rule, and the requests that were turned away for their login or their form. The gateway's own 429 does count,
// because it is for the site's limit.
func isCounted(r v1.GatewayRequest) bool {
	isClientError := r.Status >= 400 && r.Status < 500 && r.Status != statusTooManyRequests
	isRejected := isClientError && len(r.Attempts) == 0
	return r.Rule == "" && !isRejected
}

// latestError returns why the latest request to a site or one of its attempts failed, or "".
func (in Input) latestError(site string) string {
	for _, r := range in.latestRequests(site) {
		if failure := errorOf(r); failure != "" {
			return failure
		}
	}
	return ""
}

// errorOf returns why the latest of a request's attempts failed, or else the request itself, or "".
func errorOf(r v1.GatewayRequest) string {
	for _, a := range slices.Backward(r.Attempts) {
		if a.Error != "" {
			return a.Error
		}
	}
	return r.Error
}

func (in Input) siteProblems() []v1.FleetProblem {
	if in.Statistics == nil {
		return nil
	}
	var paused, delayed, failing []v1.FleetProblem
	for _, s := range in.Statistics.Sites {
		r := runOf(s.Traffic, in.Now)
		switch {
		case s.PausedUntil.After(in.Now):
			paused = append(paused, in.pausedSite(s))
		case s.Cause == "exitError" && !r.isCritical():
			// The other exits have taken its requests.
		case s.Cause == "canceled" && !r.isCritical():
			// A browser cancels some requests on purpose.
		case r.isFailing() && in.waitsForDelay(s):
			delayed = append(delayed, delayedSite(s, r))
		case lacksRobots(s):
			// That has a problem of its own.
		case r.isFailing():
			failing = append(failing, in.failingSite(s, r))
		}
	}
	return slices.Concat(
		in.weighWaits(paused, "are paused"),
		in.weighByShare(delayed, "get more requests than their Crawl-delay allows", topCommand),
		in.weighByShare(failing, "fail", topCommand),
	)
}

func (in Input) overflowProblems() []v1.FleetProblem {
	if in.Statistics == nil || in.Statistics.SitesOverflowedAt.IsZero() {
		return nil
	}
	return []v1.FleetProblem{{
		Severity: v1.SeverityWarning, Kind: v1.ProblemTooManySites, Key: v1.ProblemTooManySites,
		Summary: "The crawl has more sites than gateway.maxSites has room for",
		Cause: "The gateway fetches some robots.txt files again, or lets new sites wait until it can forget an older " +
			"one's rate or pause. It keeps every limit, but the crawl is slower.",
		Next: "Raise gateway.maxSites, at about 1.5 KiB of memory a site. The gateway logs the present value when it " +
			"starts. In a container, the default grows with the memory limit.",
	}}
}

func (in Input) pausedSite(s v1.SiteTraffic) v1.FleetProblem {
	p := v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemSitePaused, Site: s.Name,
		Summary: fmt.Sprintf("%s is paused for another %s",
			explain.Clean(s.Name), explain.Duration(max(s.PausedUntil.Sub(in.Now), time.Second))),
		Cause: "The site asked for fewer requests, with 429 or Retry-After, so the gateway holds them back.",
		Next: "Wait, and give the site a lower rate in gateway.sites. " +
			"If you have already slowed down, " + shellquote.SiteAdvice("unpause", s.Name) + " ends the pause.",
	}
	if s.PausedAfterErrors {
		p.Cause = "The site has answered with server errors, so the gateway holds back its requests. " +
			"It may be down or overloaded, or may limit the crawl in that way."
		p.Next = "Wait. If it happens again and again, give the site a lower rate in gateway.sites. " +
			"Once the site works, " + shellquote.SiteAdvice("unpause", s.Name) + " ends the pause."
	}
	return p
}

// hasServerErrors reports whether a site has sent one of the statuses for which a folder's rules pause it.
func hasServerErrors(s v1.SiteTraffic) bool {
	return s.Statuses["502"]+s.Statuses["503"]+s.Statuses["504"] > 0
}

func (in Input) failingSite(s v1.SiteTraffic, r run) v1.FleetProblem {
	p := v1.FleetProblem{
		Severity: criticalIf(r.isCritical()), Kind: v1.ProblemSiteFailing, Site: s.Name, Since: s.FailingSince,
		Summary: fmt.Sprintf("%s requests to %s failed", r, explain.Clean(s.Name)),
	}

	name := explain.Clean(s.Name)
	latest := explain.Quoted("Latest error", in.latestError(name))
	responses := ""
	if statuses := traffictext.Statuses(s.Traffic, maxAlike); statuses != "" {
		responses = " Its responses so far: " + explain.Clean(statuses) + "."
	}

	switch s.Cause {
	case "denied":
		p.Cause = "The site refuses them." + responses
		p.Next = "Check the crawler's login, and that the site allows the crawl; slow it down or stop it if not. " +
			shellquote.SiteAdvice("top", name) + " shows whether only some exits are refused."
		if s.Statuses["200"] > 0 {
			p.Next += ` If its links are tied to an address, keep to one exit with the user name session-1, ` +
				`as in "egressfleet run --user session-1".`
		}
		if s.Signed {
			p.Cause += " A refusal of a signed request is meant for the crawler, so no other exit is tried."
			p.Next = signedRefusalFix
		}
	case "rateLimited":
		p.Cause = "The site asks for fewer requests." + responses
		p.Next = "Give the site a lower rate in gateway.sites."
		if hasServerErrors(s) {
			p.Cause = "The site asks for fewer requests, or it is down, or some of its pages are broken." + responses
			p.Next = traffictext.Capitalize(traffictext.AdviceForErrors) +
				". Otherwise give the site a lower rate in gateway.sites."
		}
	case "exitError":
		p.Cause = "The exits fail, so the site may be fine." + latest
		p.Next = "Fix the proxies first. " + shellquote.SiteAdvice("top", name) + " shows the state of each exit." +
			" But if they only find no name or no route for this site, it may be gone, or may reject the crawl."
	case "notSent":
		p.Cause = "The gateway did not send them, because of a pause, a limit or the lack of an exit." + latest +
			in.fewerExitsNote(s)
		p.Next = shellquote.SiteAdvice("top", name) + " shows why each exit is not used. " +
			"After a pause, give the site a lower rate in gateway.sites. For a limit, send fewer at once."
		if in.waitedInQueue(s) {
			p.Cause = "The crawler sends more than the site's limits allow, so they timed out in the gateway's queue." + latest
			p.Next = "Send fewer requests at once, or give the crawler a longer timeout, and raise gateway.siteWait to match."
			switch {
			case isSlowToAnswer(s):
				p.Cause = "The site's response time has lowered its rate, so they timed out in the gateway's queue." + latest
				p.Next += " " + traffictext.Capitalize(traffictext.AdviceForSlowSite) + "."
			case isSlowed(s):
				p.Cause = "The site's refusals have slowed it." + responses +
					" Other requests timed out in the gateway's queue." + latest
			case s.Failures["rateLimited"] > 0:
				// The summary also counts the site's refusals, while s.Cause describes only the latest failures.
				p.Cause = "The site has refused requests." + responses +
					" Others timed out in the gateway's queue, while they waited for a pause to end or for their turn." + latest
				p.Next = adviceForQueue
			default:
				p.Next += " If the site allows more, raise its limits in gateway.sites."
			}
		}
		if in.lacksRuleExits(s) {
			p.Next = "Check the spelling of exits in the site's rule, and that what it names has a ready proxy. " +
				shellquote.SiteAdvice("top", name) + " shows why each exit is not used."
		}
	case "canceled":
		p.Cause = "The crawler gave up before the site had responded."
		p.Next = "Give the crawler a longer timeout. "
		if isSlowToAnswer(s) {
			p.Next = "Send fewer requests at once, or give the crawler a longer timeout. " +
				traffictext.Capitalize(traffictext.AdviceForSlowSite) + ". "
		}
		p.Next += failedRequestsOf(name) + " shows how long each request waited."
	default:
		p.Cause = "The site fails, or the exits cannot reach it." + cmp.Or(latest, responses)
		p.Next = "Check its name and port, and try it without the proxy. "
		if len(s.Statuses) > 0 { // a host that never answers is not helped by that
			p.Next += "If it is overloaded, slow down or try later. "
		}
		p.Next += failedRequestsOf(name) + " lists the failures."
		if latest == "" { // a client's report counts in the statistics, but marks no request as failed
			p.Next += " Failures inside an HTTPS tunnel are listed only in the crawler's log."
		}
		if s.Signed {
			p.Cause += " Some sites refuse a signed request by hanging up."
			p.Next = failedRequestsOf(name) + " lists the failures. " + signedRefusalFix
		}
	}

	if in.waitedForRobots(s) {
		p.Cause = "The site's robots.txt does not arrive in time, and the gateway sends no request without it." + latest
		p.Next = "Try the site's /robots.txt without the proxy. If it is only slow, give the crawler a longer timeout."
	}
	return p
}

// banProblems returns one problem for each site that has banned exits. The ban of an address that the fleet has given
// up takes nothing out of use.
func (in Input) banProblems() (problems []v1.FleetProblem) {
	bySite := map[string][]v1.Ban{}
	for _, b := range in.Bans {
		_, err := netip.ParseAddr(b.Exit)
		isListEntry := err != nil
		if b.Until.After(in.Now) && (isListEntry || len(b.Proxies) > 0) {
			bySite[b.Domain] = append(bySite[b.Domain], b)
		}
	}
	for _, domain := range slices.Sorted(maps.Keys(bySite)) {
		problems = append(problems, in.banProblem(domain, bySite[domain]))
	}
	return in.weighByShare(problems, "have banned exits", "egressfleet get bans")
}

func (in Input) banProblem(domain string, bans []v1.Ban) v1.FleetProblem {
	banned := map[string]bool{}
	for _, b := range bans {
		for _, name := range b.Proxies {
			banned[name] = true
		}
	}
	oneIsLeft := slices.ContainsFunc(in.Proxies, func(p *v1.Proxy) bool {
		return !banned[p.Metadata.Namespace+"/"+p.Metadata.Name] && isReady(p)
	})
	all := in.NeedsProxies && !oneIsLeft

	count := explain.Plural(len(bans), "exit")
	if all {
		count = "every exit"
	}
	exits := listOf(bans, func(b v1.Ban) string {
		if len(b.Proxies) == 0 {
			return explain.Clean(b.Exit)
		}
		return fmt.Sprintf("%s (%s)", b.Exit, strings.TrimPrefix(b.Proxies[0], "default/"))
	})

	last := slices.MaxFunc(bans, func(a, b v1.Ban) int { return a.Until.Compare(b.Until) })
	return v1.FleetProblem{
		Severity: criticalIf(all), Kind: v1.ProblemExitsBanned, Site: domain,
		Summary: explain.Clean(domain) + " has banned " + count,
		Cause: fmt.Sprintf("The site refused %s, so the gateway avoids %s there for another %s.",
			exits, agree(len(bans), "it", "them"), explain.Duration(last.Until.Sub(in.Now))),
		Next: "Give the site a lower rate in gateway.sites, and wait; a Pool with rotation.maxBans replaces the exit. " +
			"If the ban is a mistake, " + shellquote.SiteAdvice("unban", domain) + " lifts it.",
	}
}
