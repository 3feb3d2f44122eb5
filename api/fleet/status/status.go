// Package status turns what is known of a fleet into one list of problems, for "egressfleet status", GET /v1/status
// and the page. It does no I/O, and leaves it to the caller to remove what a token may not see.
//
// Every problem has a cause and a next step, which must make sense to a user who has read nothing else. One fault often
// shows in several places: a wrong credential fails the provider's check, stalls the Pool and fails the requests. The
// list then has the causes before their symptoms, and leaves out a symptom that adds nothing.
package status

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Input is what is known of a fleet. Only Now is required.
type Input struct {
	Now      time.Time
	ProxyURL string

	Pools   []v1.Pool
	Proxies []*v1.Proxy
	// Stale is true if Pools and Proxies are out of date or unknown.
	Stale bool
	// NeedsProxies is true if the gateway has no other exits.
	NeedsProxies bool
	// AwaitsPoolFile is true while a folder starts. Its Pool file is applied only once the worker is up.
	AwaitsPoolFile bool

	Checks map[string]v1.ProviderCheck // by provider
	Prices price.ByProvider
	// Providers is the content of the providers file, or else of the last check. It is nil if neither is known, or the
	// token may not see all of it. Only the names, types and ceilings are read.
	Providers []v1.Provider
	// HasProvidersFile is true if Providers comes from the file, and so is current.
	HasProvidersFile bool
	// HasList is true if the gateway has a list of upstreams.
	HasList bool
	// Unowned are the instances without a proxy, as in v1.Collection.
	Unowned []v1.UnownedInstances
	// Audited is true if Known names the unowned instances. It is then more recent than Unowned.
	Audited bool

	Bans       []v1.Ban
	Statistics *v1.Statistics      // in the order "failures"
	Requests   []v1.GatewayRequest // the latest, for the errors of their attempts
	// OmitsPeers is true if there are other gateways, whose traffic Statistics lacks.
	OmitsPeers bool

	// Runs pass into the status unjudged. A shortfall must not become a problem: problems are sent as alerts, and a
	// crawl that its retries make whole must send none.
	Runs []v1.Run

	// Known are the problems that processes have reported about themselves.
	Known []v1.FleetProblem
}

// Reporter is a part of a process that collects an Input by itself, and returns the status that follows from it.
type Reporter interface {
	Status(ctx context.Context) v1.FleetStatus
}

// Of returns the status of a fleet.
func Of(in Input) v1.FleetStatus {
	s := v1.FleetStatus{
		At: in.Now.UTC(), ProxyURL: in.ProxyURL, Pools: []v1.PoolSummary{}, Stale: in.Stale,
		MonthlyCost: in.monthlyCost(), CostBound: in.costBound(), Unchecked: in.unchecked(), Problems: in.problems(),
		Runs: in.Runs,
	}

	for _, g := range in.groups() {
		if g.pool == nil {
			continue
		}
		// The Pool's own count follows its members by some seconds, and would contradict their problems.
		s.Pools = append(s.Pools, v1.PoolSummary{
			Namespace: g.namespace, Name: g.name, Phase: g.pool.Status.Phase,
			ReadyReplicas: g.ready, DesiredReplicas: g.pool.Status.DesiredReplicas,
		})
	}

	for _, p := range in.Proxies {
		if p.Status.Phase != v1.PhaseDeleting {
			s.Proxies++
		}
		if isReady(p) {
			s.ReadyProxies++
		}
	}

	if in.Statistics != nil {
		s.Gateways = in.Statistics.Gateways
		s.Budgets = in.Statistics.Budgets
		s.Limits = in.Statistics.Limits
		if slices.ContainsFunc(s.Gateways, hasAnswered) || len(s.Gateways) == 0 {
			s.Traffic = &in.Statistics.Total
		}
	}
	return s
}

func hasAnswered(g v1.Gateway) bool { return g.Error == "" }

func isReady(p *v1.Proxy) bool {
	_, ready := v1.EndpointOf(*p)
	return ready
}

func (in Input) problems() []v1.FleetProblem {
	ofSites := slices.Concat(in.siteProblems(), in.ruleProblems())
	hasMainSite := slices.ContainsFunc(ofSites, func(p v1.FleetProblem) bool { return in.isMainSite(p.Site) })
	if !hasMainSite { // whose problem would explain those of its crawl
		ofSites = slices.Concat(ofSites, in.crawlProblems(), in.refusedTokenProblems())
	}
	all := slices.Concat(
		in.Known, in.providerProblems(), in.removedProviderProblems(), in.unownedProblems(), in.fleetProblems(),
		in.gatewayProblems(), in.exitProblems(), ofSites, in.banProblems(), in.rejectionProblems(),
		in.budgetProblems(), in.unenforcedProblems(), in.peerProblems(), in.signingProblems(), in.overflowProblems(),
		in.lossProblems(), in.slowdownProblems(),
	)
	in.blameUnowned(all)
	for i := range all {
		all[i].Key = KeyOf(all[i])
		all[i].Since = all[i].Since.UTC()
	}
	slices.SortStableFunc(all, worstFirst)
	return append([]v1.FleetProblem{}, all...) // never null in JSON
}

func worstFirst(a, b v1.FleetProblem) int {
	return cmp.Or(
		cmp.Compare(severityRank(a.Severity), severityRank(b.Severity)),
		cmp.Compare(kindRank(a.Kind), kindRank(b.Kind)),
	)
}

func severityRank(s v1.Severity) int {
	if s == v1.SeverityCritical {
		return 0
	}
	return 1
}

// stepOf turns the fix of a message into the next step of a problem. It is empty without one.
func stepOf(fix string) string {
	if fix == "" {
		return ""
	}
	return "To fix it, " + strings.TrimSuffix(explain.Clean(fix), ".") + "."
}

func criticalIf(critical bool) v1.Severity {
	if critical {
		return v1.SeverityCritical
	}
	return v1.SeverityWarning
}

// maxAlike is how many sites of one kind of problem are described. A broad crawl can have thousands.
const maxAlike = 3

// moreSites is in the key of the problem that stands for the sites beyond maxAlike.
const moreSites = "*"

// abridge keeps the worst maxAlike problems and replaces the rest with one, unless that saves nothing.
// more completes the sentence "5 more sites …", and command lists them.
func abridge(problems []v1.FleetProblem, more, command string) []v1.FleetProblem {
	if len(problems) <= maxAlike+1 {
		return problems
	}
	slices.SortStableFunc(problems, worstFirst)
	rest := problems[maxAlike:]
	return append(problems[:maxAlike:maxAlike], v1.FleetProblem{
		Severity: rest[0].Severity, Kind: rest[0].Kind, Key: Key(rest[0].Kind, moreSites),
		Summary: explain.Plural(len(rest), "more site") + " " + more,
		Cause:   "They are " + listOf(rest, func(p v1.FleetProblem) string { return p.Site }) + ".",
		Next:    `"` + command + `" lists them.`,
	})
}

// listOf names the first few items, as in "a, b, c and 2 others".
func listOf[T any](items []T, name func(T) string) string {
	var names []string
	for _, item := range items[:min(len(items), maxAlike)] {
		names = append(names, name(item))
	}
	text := strings.Join(names, ", ")
	if rest := len(items) - len(names); rest > 0 {
		text += " and " + explain.Plural(rest, "other")
	}
	return text
}

// agree returns the form of a verb or a pronoun that suits a count.
func agree(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
