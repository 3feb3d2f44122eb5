package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// The actions of a poolPlan. A Pool would recreate members that drain deleted, so drain changes
// the Pool instead.
const (
	planDelete = "delete" // every entry is on a drained provider
	planMove   = "move"   // remove the entries on drained providers
	planWait   = "wait"   // no entry is on a drained provider, but members still are
	planRefuse = "refuse" // the other entries cannot hold the replicas
)

// poolPlan is what drain does with one Pool.
type poolPlan struct {
	Pool   v1.Pool `json:"pool"`
	Action string  `json:"action"`
	Detail string  `json:"detail"`
	moved  v1.Pool // without the drained entries
}

// planPool returns false if the Pool has neither entries nor members on a drained provider.
func planPool(p v1.Pool, drained func(provider string) bool, hasMembers bool) (poolPlan, bool) {
	plan := poolPlan{Pool: redactPool(p), moved: p}
	plan.moved.Spec.Spread = nil
	entries := p.Spec.Entries()
	var removed []string
	room := 0
	for i, e := range entries {
		if drained(e.Provider) {
			removed = append(removed, e.Provider)
		} else if len(p.Spec.Spread) > 0 {
			plan.moved.Spec.Spread = append(plan.moved.Spec.Spread, p.Spec.Spread[i])
			room += cmp.Or(e.Max, v1.MaxReplicas)
		}
	}

	names := strings.Join(slices.Compact(slices.Sorted(slices.Values(removed))), ", ")
	switch {
	case len(removed) == len(entries):
		plan.Action = planDelete
		plan.Detail = "it lies wholly on " + names
	case p.Status.Phase == v1.PoolDeleting:
		plan.Action = planWait
		plan.Detail = "it is being deleted"
	case len(removed) == 0:
		plan.Action = planWait
		plan.Detail = "it is moving its members to other providers"
	case room < p.Spec.Size():
		plan.Action = planRefuse
		plan.Detail = fmt.Sprintf("without %s, spec.spread holds only %d of its %d replicas", names, room, p.Spec.Size())
	default:
		plan.Action = planMove
		plan.Detail = "remove " + names + " from spec.spread"
		if promoteStandby(plan.moved.Spec.Spread) {
			plan.Detail += ", and standby from the other entries"
		}
		plan.Detail += "; members move to " + strings.Join(providersOf(plan.moved), ", ")
	}
	return plan, len(removed) > 0 || hasMembers
}

// promoteStandby clears Standby if every entry has it, because such a spread is invalid. It reports
// whether it did.
func promoteStandby(spread []v1.SpreadEntry) bool {
	if slices.ContainsFunc(spread, func(e v1.SpreadEntry) bool { return !e.Standby }) {
		return false
	}
	for i := range spread {
		spread[i].Standby = false
	}
	return true
}

// planPools returns a plan for each affected Pool, given the proxies on the drained providers.
func (d *drainer) planPools(ctx context.Context, proxies []v1.Proxy) (plans []poolPlan, _ error) {
	pools, _, err := listPools(ctx, d.Fleet, "", proxies)
	if err != nil {
		return nil, err
	}
	for _, listed := range pools {
		hasMembers := slices.ContainsFunc(proxies, func(p v1.Proxy) bool { return isMember(p, listed) })
		if _, affected := planPool(listed, d.covers, hasMembers); !affected {
			continue
		}
		p, err := d.GetPool(ctx, listed.Metadata.Namespace, listed.Metadata.Name) // the list lags
		if errors.Is(err, fleet.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if plan, affected := planPool(p, d.covers, hasMembers); affected {
			plans = append(plans, plan)
		}
	}
	return plans, nil
}

func isMember(p v1.Proxy, pool v1.Pool) bool {
	return p.Metadata.Pool == pool.Metadata.Name && p.Metadata.Namespace == pool.Metadata.Namespace
}

// leftToPool reports whether p needs no request from drain. A Pool leaves held members alone, so
// drain deletes those once the Pool can no longer recreate them on a drained provider.
func (d *drainer) leftToPool(p v1.Proxy, plans []poolPlan) bool {
	isRetired := p.Status.Draining() && p.Status.Phase == v1.PhaseDeleting
	if isRetired && (d.force || p.DrainExtended()) { // a delete ends the wait for responses
		return false
	}
	return slices.ContainsFunc(plans, func(plan poolPlan) bool {
		return isMember(p, plan.Pool) && (plan.Action != planWait || !p.Status.Held)
	})
}

// refusal returns an error if some Pool cannot leave the drained providers.
func (r drainStatus) refusal() error {
	var errs []error
	for _, plan := range r.Pools {
		if plan.Action == planRefuse {
			errs = append(errs, codedError{fmt.Errorf("drain: pool %s: %s; raise a max, add an entry, "+
				"scale it down or delete it first", fullName(plan.Pool.Metadata), plan.Detail), exitConflict})
		}
	}
	return errors.Join(errs...)
}

func (d *drainer) changePools(ctx context.Context, plans []poolPlan) error {
	var errs []error
	for _, plan := range plans {
		if err := d.changePool(ctx, plan); err != nil && !errors.Is(err, fleet.ErrNotFound) {
			errs = append(errs, fmt.Errorf("%s pool %s: %w", plan.Action, fullName(plan.Pool.Metadata), err))
		}
	}
	return errors.Join(errs...)
}

// changePool fails if the Pool has changed since it was planned. The next poll plans it again.
func (d *drainer) changePool(ctx context.Context, plan poolPlan) (err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	m := plan.Pool.Metadata
	request := fleet.Request{ID: rand.Text(), IfGeneration: m.Generation, Force: d.force}
	switch {
	case plan.Action == planMove:
		if _, _, err = d.ApplyPool(ctx, plan.moved, request); err == nil {
			d.warn("changed pool %s; do the same in its file: %s", fullName(m), plan.Detail)
		}
	case plan.Action == planDelete && !d.requested[m.UID]:
		_, err = d.DeletePool(ctx, m.Namespace, m.Name, v1.Deletion{Reason: d.reason}, request)
		d.requested[m.UID] = err == nil
	}
	return err
}

func (p poolPlan) progressText() string {
	text := "pool " + fullName(p.Pool.Metadata) + ": " + summary.PoolProgress(p.Pool)
	if stall := summary.Stall(p.Pool); stall != "" {
		text += "; Stalled (" + stall + ")"
	}
	return text
}

func poolPlanTable(v view, plans []poolPlan) string {
	rows := [][]string{{"NAMESPACE", "NAME", "PHASE", "REASON", "ACTION", "DETAIL"}}
	for _, plan := range plans {
		p := plan.Pool
		rows = append(rows, []string{
			p.Metadata.Namespace, "pool/" + p.Metadata.Name, string(p.Status.Phase), summary.PoolReason(p),
			plan.Action, plan.Detail,
		})
	}
	return v.Table("", rows)
}
