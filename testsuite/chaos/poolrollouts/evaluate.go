package poolrollouts

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

const clockFormat = "15:04:05.000"

// observations are the input of evaluate.
type observations struct {
	Rollouts       []rollout
	Record         record
	RolloutFaults  []fault
	LossFaults     []fault
	ReturnFaults   []fault
	DeletionFaults []fault
	Lost, Returned time.Time // the outage of lostProvider
	Deleted        time.Time // when the deletion of the Pools was requested
	Unsettled      []string  // Pools that did not report the end of their rollout
	NotStuck       []string  // dead members whose deletion had not failed when their provider returned
	OpenMembers    []string  // after the deletion
}

// result counts violations by kind and has one message for each.
type result struct {
	Duplicates int // second instances of a member, and Pools that created too many members
	Leaks      int // instances and workflows left after the deletion, and dead instances left before it
	OverSurge  int // Pools that had too many instances at once
	UnderReady int // Pools that had too few ready members
	Unfilled   int // Pools that were not back at full size when the lost provider returned
	Unfinished int
	Violations scenario.Violations
}

// evaluate checks the scenario's invariants.
func evaluate(o observations) (res result) {
	for _, r := range o.Rollouts {
		own := o.Record.of(r.Pool)
		res.duplicates(r, own)
		res.leaks(r, own)
		res.surge(r, own)
		res.availability(r, own, o.Deleted)
		if r.Change == changeOutage {
			res.outage(r, own, o)
		} else if !r.finished(own, o.Deleted) {
			res.Violations.Addf(&res.Unfinished, "unfinished: %s had the instances %+v", r.Pool, own.existing(o.Deleted))
		}
	}
	for _, line := range o.Unsettled {
		res.Violations.Addf(&res.Unfinished, "not settled: %s", line)
	}
	for _, name := range o.OpenMembers {
		res.Violations.Addf(&res.Leaks, "leaked member: %s", name)
	}
	return res
}

// leaks counts the instances that outlived their Pool, since a client stops waiting at that point.
func (res *result) leaks(r rollout, own record) {
	if r.Completed.IsZero() {
		res.Violations.Addf(&res.Leaks, "leaked Pool: %s", r.Pool)
	}
	for _, i := range own {
		if i.Gone.IsZero() || happened(r.Completed, i.Gone) {
			res.Violations.Addf(&res.Leaks, "leaked instance: %s of %s", i.ID, i.Member)
		}
	}
}

// duplicates relies on the backend never losing an instance, so that no member needs a second one.
func (res *result) duplicates(r rollout, own record) {
	first := map[string]string{} // instance ID by member
	for _, i := range own {
		if id, ok := first[i.Member]; ok {
			res.Violations.Addf(&res.Duplicates, "duplicate: %s had the instances %s and %s", i.Member, id, i.ID)
			continue
		}
		first[i.Member] = i.ID
	}
	if len(first) > r.creates() {
		res.Violations.Addf(&res.Duplicates, "duplicate: %s created %d members, want %d", r.Pool, len(first), r.creates())
	}
}

// surge counts a dead instance only against creates on its own provider.
func (res *result) surge(r rollout, own record) {
	for _, i := range own {
		takesRoom := func(other instance) bool { return other.Provider == i.Provider || !happened(other.Died, i.Created) }
		if n := len(own.existing(i.Created).filter(takesRoom)); n > r.MaxInstances {
			res.Violations.Addf(&res.OverSurge, "over the surge: %s had %d instances at %s, want at most %d",
				r.Pool, n, i.Created.Format(clockFormat), r.MaxInstances)
			return
		}
	}
}

func (res *result) availability(r rollout, own record, deleted time.Time) {
	for _, t := range own.changesSince(r.Requested) {
		if n := len(own.ready(t)); t.Before(deleted) && n < r.MinReady {
			res.Violations.Addf(&res.UnderReady, "under the budget: %s had %d ready members at %s, want at least %d",
				r.Pool, n, t.Format(clockFormat), r.MinReady)
			return
		}
	}
}

// gaps lists the planned faults that missed a rollout, an outage or a deletion.
func (o observations) gaps() (gaps []string) {
	for _, r := range o.Rollouts {
		if r.Change == changeOutage {
			gaps = append(gaps, o.outageGaps(r)...)
		} else {
			gaps = append(gaps, o.rolloutGaps(r)...)
		}
		for _, f := range o.DeletionFaults {
			if !happened(o.Deleted, f.At) || len(o.Record.of(r.Pool).existing(f.At)) == 0 {
				gaps = append(gaps, fmt.Sprintf("the kill of %s missed the deletion of %s", f.Target, r.Pool))
			}
		}
	}
	if len(o.NotStuck) > 0 {
		gaps = append(gaps, fmt.Sprintf("the outage missed the deletion of %v", o.NotStuck))
	}
	return gaps
}

func (o observations) rolloutGaps(r rollout) (gaps []string) {
	for _, f := range o.RolloutFaults {
		if (f.Progress == 0 || r.replaces()) && !r.running(o.Record, f.At) {
			gaps = append(gaps,
				fmt.Sprintf("the kill of %s at %.0f%% missed the rollout of %s", f.Target, 100*f.Progress, r.Pool))
		}
	}
	return gaps
}

func (o observations) report() scenario.Report {
	res := evaluate(o)
	return scenario.Report{
		InvariantsHold: len(res.Violations) == 0, Violations: res.Violations, Gaps: o.gaps(),
		Summary: fmt.Sprintf(
			"pool: rollouts=%d instances=%d duplicates=%d leaks=%d over_surge=%d under_budget=%d unfinished=%d unfilled=%d",
			len(o.Rollouts), len(o.Record), res.Duplicates, res.Leaks, res.OverSurge, res.UnderReady, res.Unfinished,
			res.Unfilled),
	}
}
