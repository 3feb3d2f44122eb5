package planner

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxListingDelay is the age at which a ready member that is missing from Visibility is reported.
const maxListingDelay = time.Minute

// stalled returns a condition without a reason if nothing is in the way.
func (r *round) stalled() v1.Condition {
	c := v1.Condition{Type: v1.ConditionStalled}
	for _, obstacle := range []func() (reason, message string){
		r.unreadableSecret, r.missingListing, r.spentLimit, r.lackOfEntries, r.waitingForProbes, r.usedUpRoom,
	} {
		if c.Reason, c.Message = obstacle(); c.Reason != "" {
			break
		}
	}
	return c
}

func (r *round) unreadableSecret() (reason, message string) {
	if r.target.SecretError == "" {
		return "", ""
	}
	return v1.ReasonSecretUnreadable, r.target.SecretError + r.fallbackHint()
}

func (r *round) missingListing() (reason, message string) {
	unlisted := r.count(func(m *Member) bool {
		return m.unlisted() && (r.listingDown || r.reached(time.Unix(m.Created, 0).Add(maxListingDelay)))
	})
	// Without a surge, no member is deleted for a replacement that the gateways could not see.
	cannotRoll := r.listingDown && r.surge == 0 && r.shortfall() > r.repairs()
	switch {
	case unlisted > 0:
		return v1.ReasonVisibilityUnavailable, fmt.Sprintf(
			"the gateways cannot use %s that Temporal Visibility does not list", memberCount(unlisted))
	case !r.Listed || cannotRoll:
		return v1.ReasonVisibilityUnavailable, "Temporal Visibility does not answer; the workers' logs have the error"
	default:
		return "", ""
	}
}

func (r *round) spentLimit() (reason, message string) {
	if r.shortfall() <= 0 || r.affordable() > 0 {
		return "", ""
	}
	reserved := ""
	if left := r.createsLeft(); left > 0 {
		reserved = fmt.Sprintf(", except for %d kept for repairs,", left)
	}
	return v1.ReasonCreateLimitReached, fmt.Sprintf(
		"the limit of %d creates an hour is used up%s until %s; raise spec.maxCreatesPerHour to continue sooner",
		r.createLimit(), reserved, r.nextAffordable().UTC().Format(time.RFC3339))
}

// lackOfEntries is failingEntries, except that a Pool whose standby suffices is not reported. Repairs call
// failingEntries itself, to know when to turn to the fallback.
func (r *round) lackOfEntries() (reason, message string) {
	if r.standbySuffices() {
		return "", ""
	}
	return r.failingEntries()
}

// standbySuffices reports whether the Pool is full, and a standby that works has every member that awaits a
// replacement. A trial on a failing entry then takes the standby's opening, so that no entry seems able to fill
// the place. But the opening returns if the trial fails, and SpreadDegraded reports the entry meanwhile.
func (r *round) standbySuffices() bool {
	isWorkingStandby := func(e *entry) bool { return e != nil && e.Standby && !e.failing() && r.getsRoom(e) }
	if r.StalledOn != "" || !slices.ContainsFunc(r.entries, isWorkingStandby) {
		return false
	}
	isFull := r.count((*Member).ready) >= r.target.Replicas
	waitingElsewhere := r.count(func(m *Member) bool { return r.isOutdated(m) && !isWorkingStandby(r.placeOf(m)) })
	return isFull && waitingElsewhere == 0
}

// failingEntries reports a Pool that needs members which only failing entries could give it. A trial
// does not end that until it succeeds.
func (r *round) failingEntries() (reason, message string) {
	needed := r.shortfall() + r.count(func(m *Member) bool { return m.Trial && r.current(m) })
	retrying := r.count(func(m *Member) bool { return m.Retry && m.Trial && m.starting() && r.current(m) }) > 0
	// Once a rollout has stalled, an entry that has not tried its template yet is no cause for hope.
	stillStalled := r.StalledOn != "" && r.count(func(m *Member) bool { return m.ready() && r.current(m) }) == 0
	othersCanFill := !stillStalled && r.openings(func(e *entry) bool { return !e.failing() && r.getsRoom(e) }) > 0
	if needed <= 0 || retrying || othersCanFill {
		return "", ""
	}
	i := slices.IndexFunc(r.entries, (*entry).failing)
	if i < 0 {
		return "", ""
	}
	return r.entries[i].Reason, r.entries[i].Message + r.localFaultHint() + r.fallbackHint()
}

// localFaultHint returns a note for a failure's message if every probe fails, and otherwise "".
func (r *round) localFaultHint() string {
	failsProbes := func(m *Member) bool {
		unhealthy := m.live() && m.State == Unhealthy
		return unhealthy || m.inconclusive()
	}
	if r.room.probesPass || r.count(failsProbes) == 0 {
		return ""
	}
	// "status" quotes this beside a more recent count of ready members.
	return "; at the pool's last check no member passed its probe, " +
		"so the fault may be in the workers' network, the firewall or the probe target"
}

// usedUpRoom reports a Pool that needs members, and in which nothing under way will make room.
func (r *round) usedUpRoom() (reason, message string) {
	underWay := func(m *Member) bool {
		if m.Changing() {
			return true
		}
		return m.verified() && !r.countsAsReady(m)
	}
	if r.shortfall() <= 0 || r.count(underWay) > 0 {
		return "", ""
	}
	stuck, held := r.filter((*Member).undeletable), r.count((*Member).held)
	switch {
	case len(stuck) > 0:
		return v1.ReasonWaitingForDeletes, fmt.Sprintf(
			"the surge is used up by %s that cannot be deleted, such as %s (%s)",
			memberCount(len(stuck)), stuck[0].Name, stuck[0].deleteProblem())
	case r.surge == 0 && held > 0:
		return v1.ReasonWaitingForHolds, fmt.Sprintf(
			"holds on %s use up spec.rollout.maxUnavailable; end them, or allow a surge", memberCount(held))
	default:
		return "", ""
	}
}
