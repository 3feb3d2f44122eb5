package balancer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// maxListStates bounds the states of list entries that are in use, and separately of those that are not. A list can
// have a million.
const maxListStates = 5_000

// StateQuery selects the result of ExitStates.
type StateQuery struct {
	Grant *access.Grant
	Site  string
	// Has reports whether a host belongs to the site.
	Has func(host string) bool
	// Rest and Only are as in Query.
	Rest func(exitID string) time.Duration
	Only func(exitID string) bool
}

// concerns reports whether what holds for a domain and its subdomains holds for some host of the site.
func (q *StateQuery) concerns(domain string) bool {
	return q.Has(domain) || strings.HasSuffix(q.Site, "."+domain)
}

// ExitStates returns every upstream that a token may use, and every other proxy of the fleet that it may see. Those
// that are not in use come first. Bans and avoidance can be limited to one host of the site, which the message names.
//
// It reads what pick reads: the table, the rule, budgets, bans, ejections, avoidance and rests. A new reason to pass
// over an upstream needs a case in stateOf.
func (b *Balancer) ExitStates(q StateQuery) []v1.ExitState {
	t := b.inventory.current()
	site := siteStates{StateQuery: q, bans: b.bansOf(&q), avoided: b.health.avoidedPlaces()}
	site.rule = b.exitRule(q.Site)
	site.spent = map[string]*proxyerr.Error{}
	for _, provider := range t.providers {
		site.spent[provider] = b.budgetRefusal(provider)
	}

	var unused, used []v1.ExitState
	isCandidate := map[*v1.Proxy]bool{}
	for _, m := range t.candidates {
		if !m.VisibleTo(q.Grant) {
			continue
		}
		state := site.stateOf(m)
		state.Name = m.ExitID
		if m.Resource != nil {
			state.Proxy = m.Name
			isCandidate[m.Resource] = true
		}
		list := &used
		if state.Reason != "" {
			list = &unused
		}
		if m.Resource != nil || len(*list) < maxListStates {
			*list = append(*list, state)
		}
	}

	for _, p := range b.knownProxies(t) {
		if isCandidate[p] || !q.Grant.Sees(p.Metadata.Namespace, p.Metadata.Labels) {
			continue
		}
		state := withheldState(&p.Status)
		state.Name = cmp.Or(p.Status.EgressIP, p.Status.IP)
		state.Proxy = p.Metadata.Namespace + "/" + p.Metadata.Name
		unused = append(unused, state)
	}
	return slices.Concat(unused, used)
}

// Ejected returns the first of the ejected upstreams that a token may use.
func (b *Balancer) Ejected(grant *access.Grant, limit int) (states []v1.ExitState) {
	for _, m := range b.Candidates() {
		if len(states) == limit {
			break
		}
		e := m.ejection.Load()
		if e == nil || !m.VisibleTo(grant) {
			continue
		}
		state := e.state()
		state.Name = m.ExitID
		if m.Resource != nil {
			state.Proxy = m.Name
		}
		states = append(states, state)
	}
	return states
}

// ListEntries returns the first of the list's entries that a token may use, beginning with those that are not in use,
// and how many there are.
func (b *Balancer) ListEntries(grant *access.Grant, limit int) (states []v1.ExitState, count int) {
	spent := b.budgetRefusal(v1.ListProvider)
	var unused, used []v1.ExitState
	for _, m := range b.Candidates() {
		if m.Resource != nil || !m.VisibleTo(grant) {
			continue
		}
		count++
		var state v1.ExitState
		if spent != nil {
			state = v1.ExitState{Reason: "budget", Message: spent.Phrase()}
		} else if e := m.ejection.Load(); e != nil {
			state = e.state()
		}
		state.Name = m.ExitID
		list := &used
		if state.Reason != "" {
			list = &unused
		}
		if len(*list) < limit {
			*list = append(*list, state)
		}
	}
	states = slices.Concat(unused, used)
	return states[:min(len(states), limit)], count
}

func (e *ejection) state() v1.ExitState { return v1.ExitState{Reason: "ejected", Message: e.reason} }

// knownProxies returns the fleet of t, or the one that was too old to be in t.
func (b *Balancer) knownProxies(t *table) []*v1.Proxy {
	if !t.fleetUnknown {
		return t.fleet
	}
	if state, ok := b.opts.View.Current(); ok {
		return state.Proxies
	}
	return nil
}

// bansOf returns the longest ban of each exit at the site.
func (b *Balancer) bansOf(q *StateQuery) map[string]v1.Ban {
	bans := map[string]v1.Ban{}
	for _, ban := range b.opts.Bans.List().Items {
		if ban.Until.After(bans[ban.Exit].Until) && q.concerns(ban.Domain) {
			bans[ban.Exit] = ban
		}
	}
	return bans
}

// siteStates is what one site has against the candidates.
type siteStates struct {
	StateQuery
	bans    map[string]v1.Ban // by exit
	avoided map[*upstream.Proxy][]*place
	rule    *siterule.Rule             // nil unless it has exits
	spent   map[string]*proxyerr.Error // by provider
}

func (s *siteStates) stateOf(m *Candidate) v1.ExitState {
	if s.rule != nil && !s.rule.Exits.Matches(m.Attrs) {
		return v1.ExitState{Reason: "rule", Message: "it does not match " + s.rule.DescribeExits()}
	}
	if refusal := s.spent[m.Attrs.Provider]; refusal != nil {
		return v1.ExitState{Reason: "budget", Message: refusal.Phrase()}
	}
	if ban, banned := s.bans[m.ExitID]; banned {
		return v1.ExitState{Reason: "banned", Message: "banned by " + ban.Domain, Until: ban.Until}
	}
	if e := m.ejection.Load(); e != nil {
		return e.state()
	}
	if s.Only != nil && !s.Only(m.ExitID) {
		return v1.ExitState{Reason: "robots", Message: "the site refuses its robots.txt, and this exit has not asked for it"}
	}
	for _, p := range s.avoided[m.Proxy] {
		if s.Has(p.name) || (p.whole && s.concerns(p.name)) {
			message := fmt.Sprintf("it fails to reach %s on port %d, which other exits reach", p.name, p.port)
			return v1.ExitState{Reason: "avoided", Message: message}
		}
	}
	if rest := s.Rest(m.ExitID); rest > 0 {
		return v1.ExitState{
			Reason: "resting", Message: "the site has asked this exit for fewer requests", Until: time.Now().Add(rest).UTC(),
		}
	}
	return v1.ExitState{}
}

// withheldState explains why a proxy of the fleet is not in the table.
func withheldState(s *v1.ProxyStatus) v1.ExitState {
	switch {
	case !s.DrainUntil.IsZero():
		return v1.ExitState{Reason: "draining", Message: "its instance is about to be deleted", Until: s.DrainUntil.UTC()}
	case !s.Serving():
		message := "it has no running instance; its phase is " + string(cmp.Or(s.Phase, v1.PhasePending))
		return v1.ExitState{Reason: "notRunning", Message: message}
	case s.Held:
		return v1.ExitState{Reason: "held", Message: "it is held out of use"}
	case s.Healthy != nil && !*s.Healthy:
		return v1.ExitState{Reason: "unhealthy", Message: "it fails its health check"}
	case s.AwaitingProbe:
		return v1.ExitState{Reason: "unverified", Message: "it has not passed its first health check yet"}
	default:
		return v1.ExitState{Reason: "stale", Message: ErrFleetUnknown.Details}
	}
}
