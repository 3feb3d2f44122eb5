package feedback

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/fairshare"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const (
	// cooldown is the minimum time between two actions on one proxy.
	cooldown = 30 * time.Minute
	// visibilityLag is how long a listing may take to reflect an action.
	visibilityLag = 2 * time.Minute
	// maxCandidates limits one evaluation.
	maxCandidates = 50
)

// candidate is a proxy over a threshold, with the proposed action.
type candidate struct {
	feedbackact.ReportedInstance
	Action  string
	Domains int
}

// candidates returns the proxies over a threshold, worst first. If there are too many,
// namespaces get equal shares.
func (s *State) candidates(now time.Time) []candidate {
	var found []candidate
	from := now.Add(-s.Policy.Window).Unix()
	for _, name := range workflow.DeterministicKeys(s.Reports) {
		c := s.Reports[name]
		if s.actedSince(name, now.Add(-cooldown)) {
			continue
		}
		banned, slow := countSince(c.Bans, from), countSince(c.Slow, from)
		switch {
		case s.Policy.Replace > 0 && banned >= s.Policy.Replace:
			found = append(found, candidate{c.ReportedInstance, feedbackact.ActionReplace, banned})
		case s.Policy.Hold > 0 && slow >= s.Policy.Hold:
			found = append(found, candidate{c.ReportedInstance, feedbackact.ActionHold, slow})
		}
	}
	slices.SortStableFunc(found, func(a, b candidate) int {
		return cmp.Or(strings.Compare(b.Action, a.Action), cmp.Compare(b.Domains, a.Domains)) // replace before hold
	})
	if len(found) > maxCandidates && !s.pooledCases {
		found, _ = fairshare.Split(found, maxCandidates, func(c candidate) (string, int) { return c.Namespace, 1 })
	}
	return found[:min(len(found), maxCandidates)]
}

func countSince(seen map[string]int64, from int64) (n int) {
	for _, key := range workflow.DeterministicKeys(seen) {
		if seen[key] >= from {
			n++
		}
	}
	return n
}

func (s *State) actedSince(proxy string, from time.Time) bool {
	return slices.ContainsFunc(s.Actions, func(a TakenAction) bool { return a.Proxy == proxy && a.At.After(from) })
}

// spent returns the number of actions on a provider within budgetWindow.
func (s *State) spent(provider string, now time.Time) (n int) {
	for _, a := range s.Actions {
		if a.Provider == provider && now.Sub(a.At) < budgetWindow {
			n++
		}
	}
	return n
}

// recentlyActedOn returns the proxies whose hold or replacement may not be listed yet.
func (s *State) recentlyActedOn(now time.Time) (names []string) {
	for _, a := range s.Actions {
		if now.Sub(a.At) < visibilityLag {
			names = append(names, a.Proxy)
		}
	}
	return names
}

// constraints holds everything that can prevent an action.
type constraints struct {
	Policy feedbackmsg.Policy
	Spent  int // actions charged to the provider's hourly budget
	Counts feedbackact.Counts
	// Usable is true if the reported instance is still in service.
	Usable bool
	// NoSlot is true if the disruption budget is in use.
	NoSlot bool
	// ByPool is true for the replacement of a member. Its Pool adds another one first, so neither
	// the floor nor the disruption budget applies.
	ByPool bool
	// PoolAtBudget is true for a member whose Pool cannot spare another ready one.
	PoolAtBudget bool
}

// decide allows or refuses a candidate's action.
func decide(c candidate, limits constraints) feedbackact.Decision {
	d := feedbackact.Decision{ReportedInstance: c.ReportedInstance, Action: c.Action, Domains: c.Domains}
	switch {
	case !limits.Usable:
		d.Refused = feedbackact.RefusedGone
	case limits.Spent >= limits.Policy.Budget:
		d.Refused = feedbackact.RefusedBudget
	case !limits.ByPool && limits.Counts.Usable-1 < minUsable(limits.Counts.Total, limits.Policy.Floor):
		d.Refused = feedbackact.RefusedFloor
	case c.Action == feedbackact.ActionHold && limits.PoolAtBudget:
		d.Refused = feedbackact.RefusedPool
	case c.Action == feedbackact.ActionHold:
		d.For = v1.Duration(limits.Policy.HoldFor.String())
		d.Reason = fmt.Sprintf("feedback: timed out or slow on %d domains", c.Domains)
	case !limits.ByPool && limits.NoSlot:
		d.Refused = feedbackact.RefusedDisruption
	default:
		d.Reason = fmt.Sprintf("feedback: banned or asked for a captcha by %d domains", c.Domains)
	}
	return d
}

// minUsable returns how many proxies must stay in service. It rounds up, and is at least 1.
func minUsable(total, percent int) int { return max(1, (total*percent+99)/100) }

// decideAll decides the candidates in order and records the outcome in s. Each allowed action
// reduces the capacity left for the next. Repeated refusals are not returned.
func (s *State) decideAll(now time.Time, candidates []candidate, capacity feedbackact.Capacity) []feedbackact.Decision {
	var decisions []feedbackact.Decision
	for _, cand := range candidates {
		limits := s.constraintsOf(cand, capacity, now)
		d := decide(cand, limits)
		c := s.Reports[cand.Key()]
		switch d.Refused {
		case "":
			charge(capacity, cand, limits)
			s.Actions = append(s.Actions, TakenAction{cand.Provider, cand.Key(), now})
			delete(s.Reports, cand.Key())
		case feedbackact.RefusedGone:
			delete(s.Reports, cand.Key())
			continue
		case c.Refused:
			continue // already reported
		default:
			c.Refused = d.Refused
			s.Reports[cand.Key()] = c
		}
		decisions = append(decisions, d)
	}
	return decisions
}

func (s *State) constraintsOf(c candidate, capacity feedbackact.Capacity, now time.Time) constraints {
	slots, limited := capacity.Slots[c.Provider]
	member := slices.Contains(capacity.Members, c.Key())
	return constraints{
		Policy: s.Policy, Spent: s.spent(c.Provider, now), Counts: capacity.Providers[c.Provider],
		Usable: slices.Contains(capacity.StillUsable, c.Key()), NoSlot: limited && slots <= 0,
		ByPool:       member && c.Action == feedbackact.ActionReplace,
		PoolAtBudget: member && !s.unbudgetedHolds && poolOf(capacity, c).Holds <= 0,
	}
}

// charge takes an allowed action from the capacity.
func charge(capacity feedbackact.Capacity, c candidate, limits constraints) {
	_, limited := capacity.Slots[c.Provider]
	switch {
	case c.Action == feedbackact.ActionHold:
		poolOf(capacity, c).Holds--
	case limited && !limits.ByPool:
		capacity.Slots[c.Provider]--
	}
	limits.Counts.Usable--
	capacity.Providers[c.Provider] = limits.Counts
}

// poolOf returns the capacity of a candidate's Pool, which is none if the Pool is unknown.
func poolOf(capacity feedbackact.Capacity, c candidate) *feedbackact.PoolCapacity {
	for i, p := range capacity.Pools {
		if slices.Contains(p.Members, c.Key()) {
			return &capacity.Pools[i]
		}
	}
	return &feedbackact.PoolCapacity{}
}
