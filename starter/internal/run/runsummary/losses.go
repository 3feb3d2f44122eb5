package runsummary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file warns of the requests that the fleet itself has kept from their hosts. Many crawlers log such a loss as one
// line among thousands, or not at all.

// hosts is runlink.Traffic.Hosts.
type hosts map[string]*runlink.Host

// lossFilter selects some of a host's losses.
type lossFilter func(*runlink.Host, runlink.Loss) bool

func anyLoss(*runlink.Host, runlink.Loss) bool { return true }

func byCause(cause runlink.Cause) lossFilter {
	return func(_ *runlink.Host, l runlink.Loss) bool { return l.Cause == cause }
}

// lost is the sum of some losses.
type lost struct {
	requests int64
	hosts    []string // those with the most first
	// hasOthers is set if further hosts were counted together.
	hasOthers bool
}

func (all hosts) served() (requests int64) {
	for _, host := range all {
		requests += host.Served
	}
	return requests
}

func (all hosts) results() v1.Losses {
	sum := v1.Losses{Requests: all.served()}
	for _, host := range all {
		for _, loss := range host.Losses {
			loss.Cause = cmp.Or(loss.LateAfter, loss.Cause) // the queue has cost that page too
			sum = sitestats.SumLosses(sum, loss.Results())
		}
	}
	return sum
}

// withoutRecovered leaves out the lost requests whose page the command has got with a later try.
func (all hosts) withoutRecovered() hosts {
	missing := maps.Clone(all)
	for name, host := range all {
		if !slices.ContainsFunc(host.Losses, func(l runlink.Loss) bool { return l.Recovered > 0 }) {
			continue
		}
		changed := *host
		changed.Losses = nil
		for _, loss := range host.Losses {
			left := loss.Kind()
			left.Count = loss.Count - loss.Recovered
			if left.Count > 0 {
				changed.Losses = append(changed.Losses, left)
			}
		}
		missing[name] = &changed
	}
	return missing
}

func (all hosts) unsent() (requests int64) {
	for _, host := range all {
		requests += host.Unsent
	}
	return requests
}

func (all hosts) lost(matches lossFilter) (sum lost) {
	counts := map[string]int64{}
	for name, host := range all {
		for _, loss := range host.Losses {
			if loss.Count > 0 && matches(host, loss) {
				counts[name] += loss.Count
				sum.requests += loss.Count
			}
		}
	}
	_, sum.hasOthers = counts[runlink.Others]
	delete(counts, runlink.Others)
	sum.hosts = mostFrequentFirst(counts)
	return sum
}

// of returns a text such as "3 uploads to api.example".
func (l lost) of(noun, preposition string) string {
	return fmt.Sprintf("%s %s %s", explain.Plural(int(l.requests), noun), preposition, l.names())
}

func (l lost) names() string { return someOf(l.hosts, l.hasOthers) }

// named returns the hosts that names shows, to which a fix applies.
func (l lost) named() []string { return l.hosts[:min(len(l.hosts), maxNamedSites)] }

func (s *Summary) lossWarnings() (warnings []string) {
	for _, rule := range []v1.Rule{v1.RuleRobots, v1.RuleDeny, v1.RuleSites, v1.RuleExits} {
		warnings = append(warnings, s.refusalWarnings(rule)...)
	}
	if l := s.hosts.lost(isOverBudget); l.requests > 0 {
		warnings = append(warnings, "a budget has refused "+l.of("request", "to")+
			"; raise it under gateway.budgets in egressfleet.yaml, or wait for its next period")
	}
	if l := s.hosts.lost(byCause(runlink.LostAsPrivate)); l.requests > 0 {
		warnings = append(warnings, "the gateway has refused "+l.of("request", "to")+", because the target is private; "+
			s.ownServiceFix(l)+"; to crawl it through the exits, set gateway.allowPrivateTargets in egressfleet.yaml "+
			"to true for a staging site on your LAN, or to loopback for localhost only")
	}
	if l := s.hosts.lost(isUnreachedUpload); l.requests > 0 {
		warnings = append(warnings, "the exits have not delivered "+l.of("upload", "to")+"; "+s.ownServiceFix(l))
	}
	if outages := describeOutages(s.hosts.withoutRecovered()); outages != "" {
		warnings = append(warnings, outages+"; crawl those pages again, or let the client retry for longer")
	}
	return append(warnings, s.queueWarnings()...)
}

func isOverBudget(_ *runlink.Host, l runlink.Loss) bool { return l.Rule == v1.RuleBudget }

// isUnreachedUpload finds a service that only this machine can reach, such as one with an internal name.
func isUnreachedUpload(host *runlink.Host, l runlink.Loss) bool {
	hasFailed := l.Cause == runlink.LostToError && l.LateAfter == ""
	return l.Purpose == runlink.ForUpload && hasFailed && host.Served == 0
}

// refusalWarnings is silent about some pages of a host whose others were served. That is what rules are for.
func (s *Summary) refusalWarnings(rule v1.Rule) (warnings []string) {
	refuser := map[v1.Rule]string{
		v1.RuleRobots: "robots.txt",
		v1.RuleDeny:   "a rule with deny",
		v1.RuleSites:  "the token's list of sites",
		v1.RuleExits:  "a rule with exits",
	}[rule] + " has refused "
	isUpload := func(_ *runlink.Host, l runlink.Loss) bool { return l.Rule == rule && l.Purpose == runlink.ForUpload }
	isScript := func(_ *runlink.Host, l runlink.Loss) bool { return l.Rule == rule && l.Purpose == runlink.ForScript }
	isWholeHost := func(host *runlink.Host, _ runlink.Loss) bool {
		return host.Served == 0 && !slices.ContainsFunc(host.Losses, func(l runlink.Loss) bool {
			return l.Rule != rule || isUpload(host, l) || isScript(host, l)
		})
	}

	if l := s.hosts.lost(isUpload); l.requests > 0 {
		warnings = append(warnings, refuser+l.of("upload", "to")+"; "+s.ownServiceFix(l))
	}
	if l := s.hosts.lost(isScript); l.requests > 0 {
		warnings = append(warnings, refuser+l.of("script", "from")+", so pages may lack content; "+ruleFix(rule, l))
	}
	// Some sites of any broad crawl let no crawler in. They are among the failing hosts, and need no warning.
	l := s.hosts.lost(isWholeHost)
	isOrdinary := rule == v1.RuleRobots && s.isMinor(l)
	if l.requests > 0 && !isOrdinary {
		warnings = append(warnings, refuser+"every request to "+l.names()+"; "+ruleFix(rule, l)+"; "+s.ownServiceFix(l))
	}
	return warnings
}

// ruleFix says how to let the requests through the fleet.
func ruleFix(rule v1.Rule, l lost) string {
	switch rule {
	case v1.RuleRobots:
		return "if the owner permits them, " + addRules(l, "robots: ignore")
	case v1.RuleDeny:
		return "to allow them, " + addRules(l, "deny: false")
	case v1.RuleSites:
		return "to allow them, add " + strings.Join(l.named(), ", ") + " to the token's sites in the tokens file"
	default:
		return "to allow them, change --user or --token, or " + addRules(l, "exits: any")
	}
}

func addRules(l lost, field string) string { return siterule.Advice(field, l.named()...) }

// ownServiceFix never advises to add a host that --no-proxy has already.
func (s *Summary) ownServiceFix(l lost) string {
	missing := slices.DeleteFunc(slices.Clone(l.named()), s.NoProxy.Names)
	if len(missing) == 0 {
		return "the client ignores --no-proxy, so give it $no_proxy as its own list of exceptions"
	}
	return "for a service of your own, use " + s.NoProxy.FlagWith(missing...)
}
