package providertest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func deleteMutants() map[string]mutant {
	noop := func(m *mutated) { m.remove = func(context.Context, string) error { return nil } }
	return map[string]mutant{
		"Delete does nothing": {
			row: "DeleteEndsInNotFound", wantFailure: "Get returns NotFound",
			alsoFails: []string{
				"RecreateMakesAFreshOne", "IDIsSelfContained", "GetShowsADyingInstance", "MissingIsNotFound",
				"UnreachableIsNeverNotFound", "MalformedIDIsPermanent", "DeleteThatWaitsHasWaited",
				"DeleteMayBeRepeated", "DeletesMayOverlap", "DeleteOfWhatNeverWasIsNil", "DeleteLeavesNothing",
				"DeleteTouchesNoOther", "ListedIDsAreTaken", "DeletedLeavesTheList",
				"EndedContextReturnsAtOnce", "CancelledCallReturns", "ErrorsSayWhatFailed",
				"HalfMadeIsTakenUp", "CutOffPartIsNeverNotFound", "OnlyTheInstanceCountsAsMissing",
				"LogHasTheTiersOfTheProfile", "BackendCallsAreChildSpans", "CreateAndDeleteMayOverlap",
				"GetMayOverlapDeletes", "HalfMadeIsCollected",
			},
			mutate: noop,
		},
		"waiting Delete returns early": {
			row: "DeleteThatWaitsHasWaited", wantFailure: "the profile says that Delete waits",
			opts: []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			mutate: func(m *mutated) {
				m.profile = func() providers.Profile {
					p := m.Faults.Profile()
					p.DeleteReturn = providers.DeleteWaits
					return p
				}
			},
		},
		"second Delete fails": {
			row: "DeleteMayBeRepeated", wantFailure: "no such instance",
			alsoFails: []string{
				"DeletesMayOverlap", "DeleteOfWhatNeverWasIsNil", "GetMayOverlapDeletes",
				"CreateAndDeleteMayOverlap",
			},
			mutate: func(m *mutated) { m.remove = strictDelete(m) },
		},
		"concurrent Delete fails": {
			row: "DeletesMayOverlap", wantFailure: "busy",
			alsoFails: []string{
				"DeleteMayBeRepeated", "DeleteOfWhatNeverWasIsNil", "CreateAndDeleteMayOverlap",
				"GetMayOverlapDeletes",
			},
			mutate: func(m *mutated) {
				var once sync.Map
				m.remove = func(ctx context.Context, id string) error {
					if _, again := once.LoadOrStore(id, true); again {
						return providers.Wrap(providers.ErrTransient, providers.OpDelete, "lab", id, errors.New("busy"))
					}
					return m.Faults.Delete(ctx, id)
				}
			},
		},
		"Delete of a missing instance fails": {
			row: "DeleteOfWhatNeverWasIsNil", wantFailure: "no such instance",
			alsoFails: []string{
				"DeleteMayBeRepeated", "DeletesMayOverlap", "GetMayOverlapDeletes",
				"CreateAndDeleteMayOverlap",
			},
			mutate: func(m *mutated) { m.remove = strictDelete(m) },
		},
		"resources outlive NotFound": {
			row: "DeleteLeavesNothing", wantFailure: "resources remain after NotFound",
			alsoFails: []string{
				"RecreateMakesAFreshOne", "GetShowsADyingInstance", "DeletedLeavesTheList",
				"DyingIsNotAdopted", "HalfMadeIsTakenUp", "CreateAndDeleteMayOverlap",
			},
			opts:   []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			mutate: dyingIsNotFound,
		},
		"Delete removes every instance": {
			row: "DeleteTouchesNoOther", wantFailure: "no such instance",
			alsoFails: []string{
				"UnreachableIsNeverNotFound", "ListedIDsAreTaken", "ErrorsSayWhatFailed",
				"CutOffPartIsNeverNotFound", "InstallationsLeaveEachOtherAlone",
			},
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					runtimeYield() // let concurrent calls finish first
					err := m.Faults.Delete(ctx, id)
					for _, i := range m.Instances() {
						if err == nil {
							m.Lose(i.ID)
						}
					}
					return err
				}
			},
		},
	}
}

func strictDelete(m *mutated) func(context.Context, string) error {
	lock := make(chan struct{}, 1)
	return func(ctx context.Context, id string) error {
		runtimeYield()
		lock <- struct{}{}
		defer func() { <-lock }()
		if _, err := m.Faults.Get(ctx, id); errors.Is(err, providers.ErrNotFound) {
			return providers.Wrap(providers.ErrNotFound, providers.OpDelete, "lab", id, errors.New("no such instance"))
		}
		return m.Faults.Delete(ctx, id)
	}
}

func callMutants() map[string]mutant {
	return map[string]mutant{
		"Delete ignores its context": {
			row: "EndedContextReturnsAtOnce", wantFailure: "delete",
			alsoFails: []string{"CancelledCallReturns", "SecretsSurviveAStall", "ContextReachesTheBackend"},
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					return m.Faults.Delete(context.WithoutCancel(ctx), id)
				}
			},
		},
		"cancelled Get is Permanent": {
			row: "EndedContextReturnsAtOnce", wantFailure: "class of",
			alsoFails: []string{"CancelledCallReturns", "CancelledCallLeavesOthersAlone"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if e.Op == providers.OpGet && isContextError(e) {
						e.Class = providers.ErrPermanent
					}
					return e
				})
			},
		},
		"list outlives its context": {
			row: "CancelledCallReturns", wantFailure: "list did not return within",
			alsoFails: []string{"EndedContextReturnsAtOnce", "SecretsSurviveAStall"},
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					if ctx.Err() != nil {
						sleepPastTimeout()
					}
					return all, err
				}
			},
		},
		"concurrent Gets interfere": {
			row: "EverythingAtOnce", wantFailure: "busy",
			alsoFails: []string{"ListMayOverlapOthers"},
			mutate: func(m *mutated) {
				var reading atomic.Value
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					reading.Store(id)
					if runtimeYield(); reading.Load() != id {
						return nil, providers.Wrap(providers.ErrTransient, providers.OpGet, "lab", id, errors.New("busy"))
					}
					return m.Faults.Get(ctx, id)
				}
			},
		},
		"error has the wrong type": {
			row: "ErrorsSayWhatFailed", wantFailure: "want *providers.Error",
			alsoFails: []string{
				"EndedContextReturnsAtOnce", "CancelledCallReturns", "PartIsMissedWhole", "CutOffPartIsNeverNotFound",
				"NoCapacityHasItsClass", "CancelledCallLeavesOthersAlone", "TooLargeCloudInitIsPermanent",
				"ThrottlingCarriesRetryAfter",
			},
			mutate: func(m *mutated) { m.mapErrors(func(e *providers.Error) error { return errors.Join(e.Class, e.Err) }) },
		},
		"error omits the provider": {
			row: "ErrorsSayWhatFailed", wantFailure: "provider of",
			alsoFails: []string{
				"EndedContextReturnsAtOnce", "CancelledCallReturns", "PartIsMissedWhole", "CutOffPartIsNeverNotFound",
				"NoCapacityHasItsClass", "CancelledCallLeavesOthersAlone", "TooLargeCloudInitIsPermanent",
				"ThrottlingCarriesRetryAfter",
			},
			mutate: func(m *mutated) { m.mapErrors(func(e *providers.Error) error { e.Provider = ""; return e }) },
		},
		"error names the wrong operation": {
			row: "ErrorsSayWhatFailed", wantFailure: "operation of",
			alsoFails: []string{
				"EndedContextReturnsAtOnce", "CancelledCallReturns", "CutOffPartIsNeverNotFound", "NoCapacityHasItsClass",
				"CancelledCallLeavesOthersAlone", "TooLargeCloudInitIsPermanent", "ThrottlingCarriesRetryAfter",
			},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error { e.Op = providers.OpList; return e })
			},
		},
		"profile omits an axis": {
			row: "ProfileAnswersEveryAxis", wantFailure: "axis timeouts",
			mutate: func(m *mutated) {
				m.profile = func() providers.Profile { p := m.Faults.Profile(); p.Timeouts = ""; return p }
			},
		},
		"blocking Create returns early": {
			row: "BlockingCreateReturnsARunningOne", wantFailure: "Create blocks until it runs",
			opts: []fake.Option{fake.WithProvisioning(), fake.WithPace(pollsPerStep)},
			mutate: func(m *mutated) {
				m.profile = func() providers.Profile {
					p := m.Faults.Profile()
					p.CreateReturn, p.IPSource = providers.CreateBlocking, providers.IPAssignedAtCreate
					return p
				}
			},
		},
	}
}

func checkMutants() map[string]mutant {
	target := func(name string) providers.TargetStatus {
		return providers.TargetStatus{Target: name, Ready: true, Reason: providers.ReasonReachable}
	}
	return map[string]mutant{
		"Check order is unstable": {
			row: "CheckHasOneEntryPerTarget", wantFailure: "the order must be stable",
			alsoFails: []string{"CheckReturnsWithItsContext", "CheckTellsAnOutage"},
			mutate: func(m *mutated) {
				var calls atomic.Int32
				m.check = func(context.Context) []providers.TargetStatus {
					if calls.Add(1)%2 == 0 {
						return []providers.TargetStatus{target("a"), target("b")}
					}
					return []providers.TargetStatus{target("b"), target("a")}
				}
			},
		},
		"Check duplicates a target": {
			row: "CheckHasOneEntryPerTarget", wantFailure: "duplicate target",
			alsoFails: []string{"CheckReturnsWithItsContext", "CheckTellsAnOutage"},
			mutate: func(m *mutated) {
				m.check = func(context.Context) []providers.TargetStatus {
					return []providers.TargetStatus{target("a"), target("a")}
				}
			},
		},
		"cancelled Check returns no targets": {
			row: "CheckReturnsWithItsContext", wantFailure: "Check must return every target",
			mutate: func(m *mutated) {
				m.check = func(ctx context.Context) []providers.TargetStatus {
					if ctx.Err() != nil {
						return nil
					}
					return m.Faults.Check(ctx)
				}
			},
		},
		"Check outlives its context": {
			row: "CheckReturnsWithItsContext", wantFailure: "check did not return within",
			mutate: func(m *mutated) {
				m.check = func(ctx context.Context) []providers.TargetStatus {
					if ctx.Err() != nil {
						sleepPastTimeout()
					}
					return m.Faults.Check(ctx)
				}
			},
		},
	}
}

func outageMutants() map[string]mutant {
	return map[string]mutant{
		"Check drops unreachable targets": {
			row: "CheckTellsAnOutage", wantFailure: "Check must return every target",
			mutate: func(m *mutated) {
				m.check = func(ctx context.Context) (reachable []providers.TargetStatus) {
					for _, status := range m.Faults.Check(ctx) {
						if status.Reason != providers.ReasonUnreachable {
							reachable = append(reachable, status)
						}
					}
					return reachable
				}
			},
		},
		"Check returns a stale status": {
			row: "CheckTellsAnOutage", wantFailure: "is ready during an outage",
			mutate: func(m *mutated) {
				m.check = func(ctx context.Context) []providers.TargetStatus {
					all := m.Faults.Check(ctx)
					for i := range all {
						if all[i].Reason == providers.ReasonUnreachable {
							all[i].Ready, all[i].Reason = true, providers.ReasonReachable
						}
					}
					return all
				}
			},
		},
	}
}

func sleepPastTimeout() { <-time.After(3 * mutantTimeout) }
