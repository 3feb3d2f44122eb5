package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// existing returns the state of a proxy with a running instance of spec.
func existing(changes ...func(*State)) State {
	s := State{Spec: spec, CreatedFromHash: SpecHash(spec, ""), Attempt: 1}
	s.LastObserved = instance.Snapshot{State: providers.StateRunning, IP: "127.0.0.1"}
	s.Status.ProviderID, s.Status.Phase = "mem/a", v1.PhaseRunning
	for _, change := range changes {
		change(&s)
	}
	return s
}

// noon is the time of every observation.
var noon = time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)

// atNoon timestamps o and marks every backoff as expired.
func atNoon(o observation) observation {
	o.At, o.DeleteDue, o.CreateDue = noon, true, true
	return o
}

func observed(state providers.State) observation {
	return atNoon(observation{
		Instance: &providers.Instance{ID: "mem/a", State: state, IP: "127.0.0.1", UID: testUID},
	})
}

func failing(class providers.Class, read bool) observation {
	return atNoon(observation{Failure: &failure{Read: read, Fault: providererr.Fault{Class: class}}})
}

type decision struct {
	state State
	seen  observation
	want  plan
}

func checkDecisions(t *testing.T, rows map[string]decision) {
	t.Helper()
	t.Parallel()
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			seen := row.state.interpret(row.seen, testUID)
			require.Equal(t, row.want, decide(row.state.withObservation(seen), seen))
		})
	}
}

var (
	gone, nothing = atNoon(observation{Gone: true}), atNoon(observation{})
	provisioning  = observed(providers.StateProvisioning)
	running       = observed(providers.StateRunning)

	create  = plan{actionCreate, v1.PhaseProvisioning, v1.ReasonProvisioning, watch(intervalBusy)}
	replace = plan{actionDelete, v1.PhaseReplacing, v1.ReasonReplacing, watch(intervalBusy)}
	finish  = plan{actionForget, v1.PhaseDeleting, v1.ReasonInProgress, done()}
	remove  = plan{actionDelete, v1.PhaseDeleting, v1.ReasonInProgress, watch(intervalBusy)}
)

func (p plan) withReason(reason string) plan { p.Reason = reason; return p }
func (p plan) withoutAction() plan           { p.Action = actionNone; return p }

func notFoundOnce(s *State)     { s.NotFounds, s.FirstNotFoundAt = 1, noon.Add(-time.Minute) }
func removing(s *State)         { s.DeletingInstance = true }
func deleting(s *State)         { s.Deleting = true }
func moved(s *State)            { s.Spec.Placement.Zone = "b" }
func replaceRequested(s *State) { s.Replace = "banned" }

func notFoundJustNow(s *State) { s.NotFounds, s.FirstNotFoundAt = 1, noon.Add(-time.Second) }
func justCreated(s *State)     { s.CreateReturnedAt = noon.Add(-consistencyWindow / 2) }

// wasStopped records that the last instance stopped.
func wasStopped(s *State) {
	s.Status.SetCondition(noon, v1.Condition{Type: v1.ConditionProvisioned, Reason: v1.ReasonInstanceStopped})
}

func notDue(o observation) observation {
	o.CreateDue = false
	return o
}

func withUnreadableSecret(o observation) observation {
	o.Secret = &failure{Read: true, Fault: providererr.Fault{Class: providers.ErrTransient}}
	return o
}

func withoutUID() observation {
	o := observed(providers.StateRunning)
	o.Instance.UID = ""
	return o
}

func deleteNotDue(o observation) observation {
	o.DeleteDue = false
	return o
}

func beingDeleted(o observation) observation {
	inst := *o.Instance
	inst.Deleting = true
	o.Instance = &inst
	return o
}

func foreign() observation {
	o := observed(providers.StateRunning)
	o.Instance.UID = "other-uid"
	return o
}

func TestDecide_Active(t *testing.T) {
	confirm := plan{actionNone, v1.PhaseRunning, v1.ReasonInstanceLost, after(intervalConfirm)}
	starting := plan{actionNone, v1.PhaseProvisioning, v1.ReasonProvisioning, watch(intervalBusy)}
	steady := plan{actionNone, v1.PhaseRunning, v1.ReasonCreated, watch(intervalSteady)}
	noIP := observed(providers.StateRunning)
	noIP.Instance.IP = ""
	checkDecisions(t, map[string]decision{
		"a new proxy creates": {State{Spec: spec}, nothing, create},
		"a lost response creates again": {
			State{Spec: spec, Creating: true, CreatedFromHash: SpecHash(spec, "")}, nothing, create,
		},
		"a starting instance is watched":    {existing(), provisioning, starting},
		"running without an IP is starting": {existing(), noIP, starting},
		"a running one is watched":          {existing(), running, steady},
		"one NotFound is not enough":        {existing(), gone, confirm},
		"two NotFounds create":              {existing(notFoundOnce), gone, create.withReason(v1.ReasonInstanceLost)},
		"NotFound after a Delete creates":   {existing(removing), gone, create},
		"a stopped one is replaced": {
			existing(), observed(providers.StateStopped), replace.withReason(v1.ReasonInstanceStopped),
		},
		"a terminated one is replaced": {
			existing(), observed(providers.StateTerminated), replace.withReason(v1.ReasonInstanceTerminated),
		},
		"an unknown state is stopped":      {existing(), observed("WEIRD"), replace.withReason(v1.ReasonInstanceStopped)},
		"another spec replaces":            {existing(moved), running, replace},
		"replace replaces":                 {existing(replaceRequested), running, replace},
		"a Delete is final":                {existing(removing), running, replace},
		"a new spec replaces during boot":  {existing(moved), provisioning, replace},
		"a Delete is not repeated at once": {existing(removing), deleteNotDue(running), replace.withoutAction()},
		"no Delete during a deletion":      {existing(removing), beingDeleted(running), replace.withoutAction()},
		"an external deletion is awaited":  {existing(), beingDeleted(running), replace.withoutAction()},
		"an immediate NotFound is ignored": {existing(notFoundJustNow), gone, confirm},
		"a new instance may be invisible": {
			existing(notFoundOnce, justCreated), gone,
			plan{actionNone, v1.PhaseRunning, v1.ReasonProvisioning, after(intervalBusy)},
		},
		"short-lived instances back off": {
			existing(removing, wasStopped), notDue(gone),
			plan{actionForget, v1.PhasePending, v1.ReasonInstanceStopped, after(intervalRecreate)},
		},
		"an unreadable secret keeps the instance": {
			existing(), withUnreadableSecret(running),
			plan{actionNone, v1.PhaseRunning, v1.ReasonTransientError, watch(intervalSecret)},
		},
		"an unreadable secret delays Create": {
			State{Spec: spec},
			withUnreadableSecret(nothing),
			plan{actionNone, v1.PhasePending, v1.ReasonTransientError, after(intervalRetry)},
		},
		"a missing UID blocks": {
			existing(), withoutUID(), plan{actionNone, v1.PhaseBlocked, v1.ReasonPermanentError, park(intervalBlocked)},
		},
		"a foreign instance is a NotFound":  {existing(), foreign(), confirm},
		"a foreign instance is not adopted": {existing(notFoundOnce), foreign(), create.withReason(v1.ReasonInstanceLost)},
	})
}

func TestDecide_Deleting(t *testing.T) {
	unreadable, refused := failing(providers.ErrPermanent, true), failing(providers.ErrPermanent, false)
	lost := State{Spec: spec, Deleting: true, Creating: true}
	wait := plan{actionNone, v1.PhaseDeleting, v1.ReasonPermanentError, after(intervalQuota)}
	confirm := plan{actionNone, v1.PhaseDeleting, v1.ReasonInProgress, after(intervalConfirm)}
	failed := atNoon(observation{CreateFailed: &failure{}})
	checkDecisions(t, map[string]decision{
		"running instance":                 {existing(deleting), running, remove},
		"starting instance":                {existing(deleting), provisioning, remove},
		"foreign instance":                 {existing(deleting, notFoundOnce), foreign(), finish},
		"a Delete is not repeated at once": {existing(deleting, removing), deleteNotDue(running), remove.withoutAction()},
		"deletion in progress":             {existing(deleting), beingDeleted(running), remove.withoutAction()},
		"unexpected NotFound":              {existing(deleting), gone, confirm},
		"confirmed NotFound":               {existing(deleting, notFoundOnce), gone, finish},
		"NotFound after a Delete finishes": {existing(deleting, removing), gone, finish},
		"never created":                    {State{Spec: spec, Deleting: true}, nothing, finish},
		"failed create":                    {existing(deleting), failed, remove},
		"failed create after Delete":       {existing(deleting, removing), failed, finish},
		"rejected Delete is retried":       {existing(deleting), refused, wait},
		"permanent Get error": {
			existing(deleting), unreadable, plan{actionDelete, v1.PhaseDeleting, v1.ReasonInProgress, done()},
		},
		"unresolved create": {lost, unreadable, wait},
	})
}

func TestDecide_Failure(t *testing.T) {
	stays := func(reason string, next wait) plan { return plan{actionNone, v1.PhaseRunning, reason, next} }
	pending := func(reason string, next wait) plan { return plan{actionNone, v1.PhasePending, reason, next} }
	blocked := plan{actionNone, v1.PhaseBlocked, v1.ReasonPermanentError, park(intervalBlocked)}
	full := failing(providers.ErrQuotaExceeded, false)
	missing := observation{Failure: &failure{Fault: providererr.Fault{
		Class: providers.ErrPermanent, Reason: v1.ReasonProviderNotConfigured,
	}}}
	checkDecisions(t, map[string]decision{
		"transient read error": {
			existing(), failing(providers.ErrTransient, true), stays(v1.ReasonTransientError, watch(intervalRetry)),
		},
		"quota error on a read": {
			existing(), failing(providers.ErrQuotaExceeded, true), stays(v1.ReasonQuotaExceeded, watch(intervalQuota)),
		},
		"permanent error": {existing(), failing(providers.ErrPermanent, true), blocked},
		"transient write error": {
			existing(), failing(providers.ErrTransient, false), stays(v1.ReasonTransientError, after(intervalRetry)),
		},
		"quota error on Create": {State{Spec: spec}, full, pending(v1.ReasonQuotaExceeded, after(intervalQuota))},
		"NotFound from Create": {
			State{Spec: spec}, failing(providers.ErrNotFound, false), pending(v1.ReasonTransientError, after(intervalRetry)),
		},
		"unknown provider": {State{Spec: spec}, missing, blocked.withReason(v1.ReasonProviderNotConfigured)},
	})
}

func TestDecide_CreateFailed(t *testing.T) {
	late := func(class providers.Class) observation {
		return atNoon(observation{CreateFailed: &failure{Fault: providererr.Fault{Class: class}, Read: true}})
	}
	waits := func(phase v1.Phase, next wait) plan {
		return plan{actionNone, phase, v1.ReasonCreateFailed, next}
	}
	backedOff := func(s *State) { s.BackedOffAttempt = s.Attempt }
	checkDecisions(t, map[string]decision{
		"a stockout waits": {
			existing(), late(providers.ErrQuotaExceeded), waits(v1.PhaseProvisioning, after(intervalQuota)),
		},
		"a transient error waits": {
			existing(), late(providers.ErrTransient), waits(v1.PhaseProvisioning, after(intervalRetry)),
		},
		"a permanent error blocks": {existing(), late(providers.ErrPermanent), waits(v1.PhaseBlocked, park(intervalBlocked))},
		"a new spec skips the wait": {
			existing(moved), late(providers.ErrPermanent), replace.withReason(v1.ReasonCreateFailed),
		},
		"after the wait it is removed": {
			existing(backedOff), late(providers.ErrQuotaExceeded), replace.withReason(v1.ReasonCreateFailed),
		},
		"after removal it is recreated": {existing(backedOff, removing), late(providers.ErrQuotaExceeded), create},
	})
}

func TestDecide_AlwaysReturnsValidPlan(t *testing.T) {
	t.Parallel()
	valid := map[waitKind]bool{kindAfter: true, kindWatch: true, kindPark: true, kindDone: true}
	states := []State{
		existing(), existing(deleting), existing(removing), existing(moved), {Spec: spec}, {Spec: spec, Deleting: true},
	}
	for _, s := range states {
		for _, o := range []observation{
			nothing, gone, running, provisioning, observed("WEIRD"), foreign(),
			{CreateFailed: &failure{}},
			failing(providers.ErrTransient, true), failing(providers.ErrPermanent, false), failing(providers.ErrNotFound, true),
		} {
			o = s.interpret(o, testUID)
			p := decide(s.withObservation(o), o)
			require.True(t, valid[p.Next.kind], "%+v %+v", s, o)
			require.NotEmpty(t, p.Reason)
			require.NotEmpty(t, p.Phase)
			require.Equal(t, p.Next.kind == kindDone, p.Next.interval == "")
		}
	}
}
