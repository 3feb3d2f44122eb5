package poolrollouts

import (
	"fmt"
	"slices"
	"time"
)

// refilled reports whether the Pool had its full size at t on the surviving provider alone.
func (r rollout) refilled(own record, t time.Time) bool {
	return len(own.on(survivingProvider).serving(t)) >= r.To
}

// recovered reports whether, at some time in the interval, the Pool had exactly its size, all
// serving, and had begun to move back. It need not stay so, because each move adds a member.
func (r rollout) recovered(own record, from, to time.Time) bool {
	return slices.ContainsFunc(own.changesSince(from), func(t time.Time) bool {
		serving := own.serving(t)
		return t.Before(to) && len(own.existing(t)) == r.To && len(serving) == r.To && len(serving.on(lostProvider)) > 0
	})
}

// outage checks what only a spread Pool must do.
func (res *result) outage(r rollout, own record, o observations) {
	if !r.refilled(own, o.Returned) {
		res.Violations.Addf(&res.Unfilled, "not refilled: %s had %d ready members when the provider returned, want %d",
			r.Pool, len(own.serving(o.Returned)), r.To)
	}
	for _, i := range own.dead().existing(o.Deleted) {
		res.Violations.Addf(&res.Leaks, "leaked instance: %s of %s stayed after its provider returned", i.ID, i.Member)
	}
	if !r.recovered(own, o.Returned, o.Deleted) {
		res.Violations.Addf(&res.Unfinished, "not recovered: %s had the instances %+v", r.Pool, own.existing(o.Deleted))
	}
	if n := len(own.on(survivingProvider)); n > r.To {
		res.Violations.Addf(&res.Duplicates, "duplicate: %s created %d members on %s, want %d",
			r.Pool, n, survivingProvider, r.To)
	}
	res.withdrawals(r, own, o.Deleted)
}

// withdrawals complements availability, in which a dead member keeps its place. The loss may take a
// Pool below its budget, but the Pool must not take out a live member that it then lacks.
func (res *result) withdrawals(r rollout, own record, deleted time.Time) {
	for _, i := range own {
		t := i.withdrawn()
		wasServing := i.Died.IsZero() && happened(i.Dialled, t)
		if n := len(own.serving(t)); wasServing && t.Before(deleted) && n < r.MinReady {
			res.Violations.Addf(&res.UnderReady, "under the budget: %s took out %s at %s and kept %d, want at least %d",
				r.Pool, i.Member, t.Format(clockFormat), n, r.MinReady)
			return
		}
	}
}

// outageGaps lists the planned faults that missed a spread Pool.
func (o observations) outageGaps(r rollout) (gaps []string) {
	own := o.Record.of(r.Pool)
	dead := own.dead()
	if n := len(dead.ready(o.Lost)); n != r.Dying {
		gaps = append(gaps, fmt.Sprintf("the loss of the provider killed %d members of %s, want %d", n, r.Pool, r.Dying))
	}
	if !slices.ContainsFunc(dead, func(i instance) bool { return i.Refused }) {
		gaps = append(gaps, "the lost provider refused no call for "+r.Pool)
	}
	for _, f := range o.LossFaults {
		if !happened(o.Lost, f.At) || r.refilled(own, f.At) {
			gaps = append(gaps, fmt.Sprintf("the kill of %s missed the refill of %s", f.Target, r.Pool))
		}
	}
	for _, f := range o.ReturnFaults {
		if !happened(o.Returned, f.At) || r.recovered(own, o.Returned, f.At) {
			gaps = append(gaps, fmt.Sprintf("the kill of %s missed the recovery of %s", f.Target, r.Pool))
		}
	}
	return gaps
}
