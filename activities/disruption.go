package activities

import (
	"context"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/disruption"
)

// ProxyLister is an optional interface of a Fleet. Without it, health replacements are limited
// by ReplaceInput.Budget and Fleet.Busy instead of the disruption budget.
type ProxyLister interface {
	// OfProvider returns the proxies of a provider in every phase.
	OfProvider(ctx context.Context, provider string) ([]v1.Proxy, error)
}

func disruptionBudget(size disruption.Size, proxies []v1.Proxy) *disruption.Budget {
	members := make([]disruption.Member, len(proxies))
	for i, p := range proxies {
		members[i] = disruption.MemberOf(p)
	}
	return disruption.New(size, members, time.Now())
}

func (h *Health) budget(ctx context.Context, in Replacement) (*disruption.Budget, error) {
	if fleet, ok := h.Fleet.(ProxyLister); ok {
		proxies, err := fleet.OfProvider(ctx, in.Provider)
		return disruptionBudget(h.Disruption, proxies), err
	}
	busy, err := h.Fleet.Busy(ctx, in.Provider)
	budget := disruptionBudget(disruption.Size{Count: in.Budget}, nil)
	for i := range busy {
		budget.Take(strconv.Itoa(i))
	}
	return budget, err
}

// replaceable reports whether a health round may request a replacement. A request in every
// round would release a Blocked proxy's latch, and use up the slot of a proxy that can act.
func replaceable(p v1.Proxy) bool {
	_, pending := p.Status.Condition(v1.ConditionReplacementPending)
	return p.Status.Phase != v1.PhaseBlocked && !pending
}
