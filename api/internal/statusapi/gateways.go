package statusapi

import (
	"context"
	"slices"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/internal/peers"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// peerProblems returns what the gateways of other processes know about themselves. The rest of their status repeats
// the fleet's, or is in the merged statistics, which also name a gateway that does not answer.
func (h *Handler) peerProblems(ctx context.Context) (problems []v1.FleetProblem) {
	for _, answer := range peers.Get[v1.FleetStatus](ctx, h.Sites.Peers, request.StatusPath) {
		for _, p := range answer.Value.Problems {
			if status.ScopeOf(p) == status.OfProcess {
				p.Key = status.Key(status.KeyOf(p), answer.Name)
				p.Gateway = answer.Name
				p.Summary = "Gateway " + answer.Name + ": " + p.Summary
				problems = append(problems, p)
			}
		}
	}
	return problems
}

// addDistinct adds the problems that known lacks. The processes of an installation share their files and their
// Temporal, so most of them have the same problem, and one fix ends it for all.
func addDistinct(known, more []v1.FleetProblem) []v1.FleetProblem {
	for _, p := range more {
		repeats := slices.ContainsFunc(known, func(k v1.FleetProblem) bool {
			return k.Kind == p.Kind && (k.Cause == p.Cause || k.Kind == v1.ProblemTemporalDown)
		})
		if !repeats {
			known = append(known, p)
		}
	}
	return known
}
