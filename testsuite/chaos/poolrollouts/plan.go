package poolrollouts

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

// change is a request that starts a rollout, or the outage that a spread Pool goes through instead.
type change string

const (
	changeTemplate change = "template"
	changeRotate   change = "rotate"
	changeScale    change = "scale"
	changeOutage   change = "outage"
)

const oldImage, newImage = "old", "new"

const (
	survivingProvider, lostProvider = scenario.East, scenario.West
	// replaceAfter is how long a spread Pool waits for a dead member to recover.
	replaceAfter = 10 * time.Second
)

// rollout is one change to a Pool of its own.
type rollout struct {
	Pool     string
	Change   change
	Budget   v1.Rollout
	From, To int // replicas
	// The limits are written out, so that they do not depend on the code under test.
	MaxInstances, MinReady int
	// For changeOutage, Dying is the number of members on lostProvider. Standby makes the other a standby.
	Dying   int
	Standby bool

	Requested time.Time
	Completed time.Time // when the deleted Pool's workflow completed, if it has
}

// plan returns every change under both budgets. Each replacement takes four waves. The standby Pool
// has no member left after the loss, so it cannot tell at first whether the fault is its own.
func plan() []rollout {
	surge, noSurge := v1.Rollout{}, v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"}
	return []rollout{
		{Pool: "surge-template", Change: changeTemplate, Budget: surge, From: 12, To: 12, MaxInstances: 15, MinReady: 12},
		{Pool: "surge-rotate", Change: changeRotate, Budget: surge, From: 12, To: 12, MaxInstances: 15, MinReady: 12},
		{Pool: "surge-up", Change: changeScale, Budget: surge, From: 4, To: 20, MaxInstances: 25, MinReady: 4},
		{Pool: "surge-down", Change: changeScale, Budget: surge, From: 12, To: 4, MaxInstances: 15, MinReady: 4},
		{Pool: "tight-template", Change: changeTemplate, Budget: noSurge, From: 4, To: 4, MaxInstances: 4, MinReady: 3},
		{Pool: "tight-rotate", Change: changeRotate, Budget: noSurge, From: 4, To: 4, MaxInstances: 4, MinReady: 3},
		{Pool: "tight-up", Change: changeScale, Budget: noSurge, From: 4, To: 20, MaxInstances: 20, MinReady: 3},
		{Pool: "tight-down", Change: changeScale, Budget: noSurge, From: 12, To: 4, MaxInstances: 12, MinReady: 3},
		{
			Pool: "surge-outage", Change: changeOutage, Budget: surge, From: 12, To: 12, MaxInstances: 15, MinReady: 12,
			Dying: 6,
		},
		{Pool: "tight-outage", Change: changeOutage, Budget: noSurge, From: 4, To: 4, MaxInstances: 4, MinReady: 3, Dying: 2},
		{
			Pool: "standby-outage", Change: changeOutage, Budget: surge, From: 4, To: 4, MaxInstances: 5, MinReady: 4,
			Dying: 4, Standby: true,
		},
	}
}

// document returns the Pool at its initial size.
func (r rollout) document(image string, port int) v1.Pool {
	p := v1.Pool{
		Metadata: v1.Metadata{Namespace: scenario.Namespace, Name: r.Pool},
		Spec: v1.PoolSpec{Replicas: &r.From, Rollout: r.Budget, Template: v1.PoolTemplate{Spec: v1.ProxySpec{
			Provider: scenario.RemoteProvider, Port: port, Placement: v1.Placement{Image: image},
			DrainTimeout: v1.Duration(drainTimeout.String()),
		}}},
	}
	if r.Change == changeOutage {
		p.Spec.Spread = []v1.SpreadEntry{{Provider: lostProvider}, {Provider: survivingProvider, Standby: r.Standby}}
		p.Spec.Template.Spec.Provider = ""
		p.Spec.Template.Spec.HealthCheck.ReplaceAfter = v1.Duration(replaceAfter.String())
	}
	return p
}

func (r rollout) replaces() bool { return r.Change == changeTemplate || r.Change == changeRotate }

// creates returns the number of instances that the Pool needs over its life.
func (r rollout) creates() int {
	if r.replaces() {
		return r.From + r.To
	}
	return max(r.From, r.To) + 2*r.Dying // each dead member is replaced, and its replacement moves back
}

// finished reports whether at t the Pool had exactly the instances that were requested, all ready.
func (r rollout) finished(all record, t time.Time) bool {
	existing := all.of(r.Pool).existing(t)
	current := existing.ready(t).filter(func(i instance) bool {
		return (!r.replaces() || i.Created.After(r.Requested)) && (r.Change == changeTemplate) == (i.Image == newImage)
	})
	return len(existing) == r.To && len(current) == r.To
}

// running reports whether the rollout was under way at t.
func (r rollout) running(all record, t time.Time) bool {
	return happened(r.Requested, t) && !r.finished(all, t)
}

// target is what a fault kills.
type target string

const (
	targetWorkers  target = "the workers"
	targetTemporal target = "Temporal"
)

// fault is a planned kill.
type fault struct {
	Target target
	// Progress is the share of its new instances that the fastest replacement has created when the
	// fault is due. A fault at 0 must hit every rollout, and a later one every replacement.
	Progress float64

	At time.Time // zero until it occurs
}

func rolloutFaults() []fault {
	return []fault{
		{Target: targetWorkers},
		{Target: targetTemporal},
		{Target: targetTemporal, Progress: 0.5},
		{Target: targetWorkers, Progress: 0.75},
	}
}

// phaseFaults occur once a phase has reached the backend: the refill after the loss of a provider,
// the cleanup after its return, or the deletion of the Pools.
func phaseFaults() []fault { return []fault{{Target: targetWorkers}, {Target: targetTemporal}} }

// due reports whether a replacement has just reached the fault's progress. The kill then finds
// the Pool in the middle of a step.
func (f fault) due(rollouts []rollout, all record) bool {
	for _, r := range rollouts {
		created := len(all.of(r.Pool).createdSince(r.Requested))
		if r.replaces() && created > 0 && float64(created) >= f.Progress*float64(r.To) {
			return true
		}
	}
	return false
}
