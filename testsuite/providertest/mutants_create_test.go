package providertest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func createMutants() map[string]mutant {
	return map[string]mutant{
		"every Create adds an instance": {
			row: "CreateIsIdempotent", wantFailure: "a repeated Create must return the same ID",
			alsoFails: []string{
				"ConcurrentCreatesOfOneNameMakeOne", "CutOffCreateResumes", "CreateNeverSaysNotFound",
				"ForeignUIDIsPermanent", "ForeignInstallationIsPermanent", "IDIsLocationAndName",
				"ErrorsSayWhatFailed", "LaggingReadIsWaitedFor", "HalfMadeIsTakenUp", "ThreeCreatesMakeOne",
				"OneUIDWinsAName", "CreateAndDeleteMayOverlap", "ListMayOverlapOthers",
				"HalfMarkedIsNeverAdopted", "NameIsALabel",
			},
			mutate: func(m *mutated) {
				var n atomic.Int32
				m.mapRequests(func(req *providers.CreateRequest) { req.Name += "-" + string('a'+rune(n.Add(1)%26)) })
			},
		},
		"repeated Create recreates the instance": {
			row: "CreateIsIdempotent", wantFailure: "the instance must not be recreated",
			alsoFails: []string{
				"CreateNeverSaysNotFound", "ForeignUIDIsPermanent", "ForeignInstallationIsPermanent",
				"UnreachableIsNeverNotFound", "ErrorsSayWhatFailed", "OnlyTheInstanceCountsAsMissing",
				"OneUIDWinsAName", "HalfMarkedIsNeverAdopted",
			},
			mutate: func(m *mutated) {
				lock := make(chan struct{}, 1)
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					lock <- struct{}{}
					defer func() { <-lock }()
					m.Lose(fake.ID(req.Name))
					return m.Faults.Create(ctx, req)
				}
			},
		},
		"overlapping Create adds an instance": {
			row: "ConcurrentCreatesOfOneNameMakeOne", wantFailure: "concurrent creates must return the same ID",
			alsoFails: []string{"ThreeCreatesMakeOne", "OneUIDWinsAName", "CreateAndDeleteMayOverlap"},
			mutate: func(m *mutated) {
				var running sync.Map
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					runtimeYield() // let a concurrent Delete finish first
					name := req.Name
					if _, overlaps := running.LoadOrStore(name, true); overlaps {
						req.Name += "-again"
					} else {
						defer running.Delete(name)
					}
					return m.Faults.Create(ctx, req)
				}
				m.After(providers.OpCreate, func(context.Context) error { runtimeYield(); return nil })
			},
		},
		"concurrent Creates share an ID": {
			row: "ConcurrentCreatesAreApart", wantFailure: "the ID must resolve to the requested instance",
			mutate: sharesIDs,
		},
		"interrupted Create never resumes": {
			row: "CutOffCreateResumes", wantFailure: "the instance runs",
			alsoFails: []string{"CancelledCallReturns", "SecretsSurviveAStall", "ContextReachesTheBackend"},
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					ctxErr := ctx.Err()
					id, err := m.Faults.Create(context.WithoutCancel(ctx), req)
					if ctxErr != nil {
						m.SetState(id, providers.StateProvisioning)
						return "", providers.Wrap(providers.ErrTransient, providers.OpCreate, "lab", id, ctxErr)
					}
					return id, err
				}
			},
		},
		"interrupted Create is Permanent": {
			row: "CutOffCreateResumes", wantFailure: "an interrupted create must be retryable",
			alsoFails: []string{"EndedContextReturnsAtOnce", "CancelledCallReturns"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if e.Op == providers.OpCreate && isContextError(e) {
						e.Class = providers.ErrPermanent
					}
					return e
				})
			},
		},
		"Get lags behind Create under load": {
			row: "GetSeesWhatCreateReturned", wantFailure: "no such instance",
			alsoFails: []string{
				"ConcurrentCreatesAreApart", "CutOffCreateResumes", "EverythingAtOnce", "OneUIDWinsAName",
				"ListMayOverlapOthers", "SkippedEntryIsNotAbsent",
			},
			mutate: func(m *mutated) {
				var seen sync.Map
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					if _, again := seen.LoadOrStore(id, true); !again && len(m.Requests()) > 5 {
						return nil, notFound(id)
					}
					return m.Faults.Get(ctx, id)
				}
			},
		},
		"NotFound is returned before the name is free": {
			row: "RecreateMakesAFreshOne", wantFailure: "still being deleted",
			alsoFails: []string{
				"GetShowsADyingInstance", "DeleteLeavesNothing", "DeletedLeavesTheList", "DyingIsNotAdopted",
				"HalfMadeIsTakenUp", "CreateAndDeleteMayOverlap",
			},
			opts:   []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			mutate: dyingIsNotFound,
		},
		"a replacement keeps the old creation time": {
			row: "RecreateMakesAFreshOne", wantFailure: ", predecessor",
			mutate: func(m *mutated) {
				var times sync.Map
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					first, _ := times.LoadOrStore(id, time.Now())
					m.SetCreatedAt(id, first.(time.Time))
					return id, err
				}
			},
		},
		"failed Create returns NotFound": {
			row: "CreateNeverSaysNotFound", wantFailure: "NotFound",
			alsoFails: []string{
				"CutOffCreateResumes", "ForeignUIDIsPermanent", "ForeignInstallationIsPermanent", "UnreachableIsNeverNotFound",
				"EndedContextReturnsAtOnce", "CancelledCallReturns", "ErrorsSayWhatFailed", "OnlyTheInstanceCountsAsMissing",
				"NoCapacityHasItsClass", "OneUIDWinsAName", "HalfMarkedIsNeverAdopted", "TooLargeCloudInitIsPermanent",
				"NameIsALabel", "UnpreparedCreateMakesNothing", "ThrottlingCarriesRetryAfter",
			},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if e.Op == providers.OpCreate {
						e.Class = providers.ErrNotFound
					}
					return e
				})
			},
		},
	}
}

func dyingIsNotFound(m *mutated) {
	m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
		found, err := m.Faults.Get(ctx, id)
		if err == nil && found.Deleting {
			return nil, notFound(id)
		}
		return found, err
	}
}

func isContextError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// bareName strips the location from returned IDs and restores it in arguments.
func bareName(m *mutated) {
	short := func(id string) string { return strings.TrimPrefix(id, "mem/") }
	long := func(id string) string {
		if strings.HasPrefix(id, "proxy-") {
			return fake.ID(id)
		}
		return "?" + id
	}
	m.mapIDs(short, long)
}

func notFound(id string) error {
	return providers.Wrap(providers.ErrNotFound, providers.OpGet, "lab", id, errors.New("no such instance"))
}

func runtimeYield() { <-time.After(time.Millisecond) }

// sharesIDs returns one ID for concurrent creates of different names. Other rows cover creates
// of the same name.
func sharesIDs(m *mutated) {
	var running atomic.Int32
	var first atomic.Value
	m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
		defer running.Add(-1)
		alone := running.Add(1) == 1
		id, err := m.Faults.Create(ctx, req)
		if alone && err == nil {
			first.Store([2]string{req.Name, id})
		}
		runtimeYield()
		if shared, ok := first.Load().([2]string); !alone && ok && shared[0] != req.Name && err == nil {
			id = shared[1]
		}
		return id, err
	}
}
