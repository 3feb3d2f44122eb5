package runsummary

import (
	"fmt"
	"slices"
	"strings"
	"unique"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file warns of the requests that the fleet itself has kept from their hosts. Many crawlers log such a loss as one
// line among thousands, or not at all.

// losses counts the entries of a Ledger's lists. So it has no request that a later try has made up for.
type losses map[loss]int64

// loss is what several entries have in common.
type loss struct {
	host *host
	*lossKind
}

func (l *Ledger) losses() losses {
	all := losses{}
	kinds := map[unique.Handle[lossKind]]*lossKind{}
	for _, list := range []*list{&l.missing, &l.refused, &l.parts} {
		for _, e := range list.entries {
			if kinds[e.kind] == nil {
				kinds[e.kind] = new(e.kind.Value())
			}
			all[loss{e.host, kinds[e.kind]}]++
		}
	}
	return all
}

// lost is the sum of some losses.
type lost struct {
	requests int64
	hosts    []string // those with the most first
	// hasOthers is set if further hosts were counted together.
	hasOthers bool
}

func (all losses) sum(matches func(loss) bool) (sum lost) {
	counts := map[string]int64{}
	for l, count := range all {
		if matches(l) {
			counts[l.host.name] += count
			sum.requests += count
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
	if l := s.losses.sum(isOverBudget); l.requests > 0 {
		warnings = append(warnings, "a budget has refused "+l.of("request", "to")+
			"; raise it under gateway.budgets in egressfleet.yaml, or wait for its next period")
	}
	if l := s.losses.sum(isPrivate); l.requests > 0 {
		warnings = append(warnings, "the gateway has refused "+l.of("request", "to")+", because the target is private; "+
			s.ownServiceFix(l)+"; to crawl it through the exits, set gateway.allowPrivateTargets in egressfleet.yaml "+
			"to true for a staging site on your LAN, or to loopback for localhost only")
	}
	if l := s.losses.sum(isUnreachedUpload); l.requests > 0 {
		warnings = append(warnings, "the exits have not delivered "+l.of("upload", "to")+"; "+s.ownServiceFix(l))
	}
	return append(warnings, s.queueWarnings()...)
}

func isOverBudget(l loss) bool { return l.Rule == v1.RuleBudget }

func isPrivate(l loss) bool { return l.IsPrivate }

// isUnreachedUpload finds a service that only this machine can reach, such as one with an internal name.
func isUnreachedUpload(l loss) bool {
	isUnreached := l.Miss == runlink.MissedUnreachable || l.Miss == runlink.MissedUnanswered ||
		l.Miss == runlink.MissedWithoutRobots
	return l.purpose == runlink.ForUpload && isUnreached && l.host.served == 0
}

// refusalWarnings is silent about some pages of a host whose others were served. That is what rules are for.
func (s *Summary) refusalWarnings(rule v1.Rule) (warnings []string) {
	refuser := map[v1.Rule]string{
		v1.RuleRobots: "robots.txt",
		v1.RuleDeny:   "a rule with deny",
		v1.RuleSites:  "the token's list of sites",
		v1.RuleExits:  "a rule with exits",
	}[rule] + " has refused "
	isUpload := func(l loss) bool { return l.Rule == rule && l.purpose == runlink.ForUpload }
	isScript := func(l loss) bool { return l.Rule == rule && l.purpose == runlink.ForScript }
	hasOtherLoss := map[*host]bool{}
	for l := range s.losses {
		if l.Rule != rule || isUpload(l) || isScript(l) {
			hasOtherLoss[l.host] = true
		}
	}
	isWholeHost := func(l loss) bool { return l.host.served == 0 && !hasOtherLoss[l.host] }

	if l := s.losses.sum(isUpload); l.requests > 0 {
		warnings = append(warnings, refuser+l.of("upload", "to")+"; "+s.ownServiceFix(l))
	}
	if l := s.losses.sum(isScript); l.requests > 0 {
		warnings = append(warnings, refuser+l.of("script", "from")+", so pages may lack content; "+ruleFix(rule, l))
	}
	// Some sites of any broad crawl let no crawler in. They are among the failing hosts, and need no warning.
	l := s.losses.sum(isWholeHost)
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
