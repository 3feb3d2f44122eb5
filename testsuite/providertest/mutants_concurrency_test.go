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

// newBarrier returns a function that blocks until it has been called n times and then stays
// open. The function returns false if it times out first.
func newBarrier(n int32) func() bool {
	var arrived atomic.Int32
	var once sync.Once
	met := make(chan struct{})
	return func() bool {
		if arrived.Add(1) >= n {
			once.Do(func() { close(met) })
		}
		select {
		case <-met:
			return true
		case <-time.After(mutantTimeout / 3):
			return false
		}
	}
}

// createCounter tracks the creates of one name.
type createCounter struct {
	creates atomic.Int32
	overlap func() bool
}

func concurrencyMutants() map[string]mutant {
	return map[string]mutant{
		"concurrent Creates duplicate an existing instance": {
			row: "ThreeCreatesMakeOne", wantFailure: "one name must have one ID",
			alsoFails: []string{"ConcurrentCreatesOfOneNameMakeOne", "OneUIDWinsAName"},
			mutate: func(m *mutated) {
				var names sync.Map
				m.mapRequests(func(req *providers.CreateRequest) {
					entry, _ := names.LoadOrStore(req.Name, &createCounter{overlap: newBarrier(2)})
					if c := entry.(*createCounter); c.creates.Add(1) > 3 && c.overlap() {
						req.Name += "-again"
					}
				})
			},
		},
		"every UID gets the name": {
			row: "OneUIDWinsAName", wantFailure: "more than one UID",
			alsoFails: []string{
				"CreateNeverSaysNotFound", "ForeignUIDIsPermanent", "ForeignInstallationIsPermanent",
				"ErrorsSayWhatFailed", "HalfMarkedIsNeverAdopted",
			},
			mutate: func(m *mutated) { m.mapErrors(ignoreForeign()) },
		},
		"conflict names the wrong owner": {
			row: "OneUIDWinsAName", wantFailure: "the error must name both owners",
			alsoFails: []string{"ForeignUIDIsPermanent", "HalfMarkedIsNeverAdopted"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if foreign, ok := errors.AsType[*providers.ForeignError](e); ok {
						foreign.Found.UID = foreign.Wanted.UID
					}
					return e
				})
			},
		},
		"Create racing Delete is Permanent": {
			row: "CreateAndDeleteMayOverlap", wantFailure: "must be retryable",
			mutate: func(m *mutated) {
				var deleting sync.Map
				m.remove = func(ctx context.Context, id string) error {
					defer deleting.Delete(id)
					deleting.Store(id, true)
					runtimeYield()
					runtimeYield() // outlast a Create, which yields once
					return m.Faults.Delete(ctx, id)
				}
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					runtimeYield()
					if _, met := deleting.Load(fake.ID(req.Name)); met {
						return "", providers.Wrap(providers.ErrPermanent, providers.OpCreate, "lab", "", errors.New("busy"))
					}
					return m.Faults.Create(ctx, req)
				}
			},
		},
		"Create racing Delete leaves the name stuck": {
			row: "CreateAndDeleteMayOverlap", wantFailure: "the instance runs",
			mutate: func(m *mutated) {
				barrier := newBarrier(2) // the first Create does not take part
				var creates, wedged atomic.Int32
				m.remove = func(ctx context.Context, id string) error {
					if wedged.Load() == 0 && barrier() {
						wedged.Store(1)
					}
					return m.Faults.Delete(ctx, id)
				}
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					if creates.Add(1) > 1 && wedged.Load() == 0 {
						barrier()
					}
					id, err := m.Faults.Create(ctx, req)
					if wedged.Load() > 0 {
						m.SetState(id, providers.StateProvisioning)
					}
					return id, err
				}
			},
		},
	}
}

func overlapMutants() map[string]mutant {
	return map[string]mutant{
		"list includes an instance before it is marked": {
			row: "ListMayOverlapOthers", wantFailure: "before it is marked",
			mutate: mutateListDuringCreate(func(all []providers.Instance) ([]providers.Instance, error) {
				return append(all, providers.Instance{ID: fake.ID("half"), Installation: fake.DefaultInstallation}), nil
			}),
		},
		"list has duplicates": {
			row: "ListMayOverlapOthers", wantFailure: "is listed twice",
			mutate: mutateListDuringCreate(func(all []providers.Instance) ([]providers.Instance, error) {
				return append(all, all...), nil
			}),
		},
		"list fails during Create": {
			row: "ListMayOverlapOthers", wantFailure: "busy",
			alsoFails: []string{"EverythingAtOnce"},
			mutate: mutateListDuringCreate(func([]providers.Instance) ([]providers.Instance, error) {
				return nil, providers.Wrap(providers.ErrTransient, providers.OpList, "lab", "", errors.New("busy"))
			}),
		},
		"instance reappears after NotFound": {
			row: "GetMayOverlapDeletes", wantFailure: "reappeared after NotFound",
			alsoFails: []string{"GetShowsADyingInstance"},
			mutate: func(m *mutated) {
				var last atomic.Pointer[providers.Instance]
				var misses atomic.Int32
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					if err == nil {
						last.Store(found)
					} else if old := last.Load(); old != nil && misses.Add(1)%2 == 0 {
						return old, nil
					}
					return found, err
				}
			},
		},
		"concurrent Get during deletion is Permanent": {
			row: "GetMayOverlapDeletes", wantFailure: "Get during deletion",
			opts: []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			mutate: func(m *mutated) {
				var reading atomic.Int32
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					defer reading.Add(-1)
					reading.Add(1)
					runtimeYield()
					found, err := m.Faults.Get(ctx, id)
					if err == nil && found.Deleting && reading.Load() > 1 {
						return nil, providers.Wrap(providers.ErrPermanent, providers.OpGet, "lab", id, errors.New("locked"))
					}
					return found, err
				}
			},
		},
	}
}

// mutateListDuringCreate mutates lists that overlap a Create. The first creates wait for a list
// to force the overlap.
func mutateListDuringCreate(mutate func([]providers.Instance) ([]providers.Instance, error)) func(*mutated) {
	return func(m *mutated) {
		var creating atomic.Int32
		var once sync.Once
		listed := make(chan struct{})
		m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
			id, err := m.Faults.Create(ctx, req)
			defer creating.Add(-1)
			creating.Add(1)
			select {
			case <-listed:
			case <-time.After(mutantTimeout / 3):
			}
			return id, err
		}
		m.list = func(ctx context.Context) ([]providers.Instance, error) {
			all, err := m.Faults.ListByTag(ctx)
			if err == nil && creating.Load() > 0 && len(all) > 0 {
				defer once.Do(func() { close(listed) })
				return mutate(all)
			}
			return all, err
		}
	}
}

func adoptionMutants() map[string]mutant {
	// adopts suppresses the name conflict if missing matches the current owner.
	adopts := func(missing func(providers.Holder) bool) func(*mutated) {
		return func(m *mutated) {
			m.mapErrors(func(e *providers.Error) error {
				if foreign, ok := errors.AsType[*providers.ForeignError](e); ok && missing(foreign.Found) {
					return nil
				}
				return e
			})
		}
	}
	return map[string]mutant{
		"an instance without UID is adopted": {
			row: "HalfMarkedIsNeverAdopted", wantFailure: "without " + providers.MarkUID,
			mutate: adopts(func(h providers.Holder) bool { return h.UID == "" && h.Installation != "" }),
		},
		"an instance without installation is adopted": {
			row: "HalfMarkedIsNeverAdopted", wantFailure: "without " + providers.MarkInstallation,
			mutate: adopts(func(h providers.Holder) bool { return h.Installation == "" && h.UID != "" }),
		},
		"an instance that is not managed is adopted": {
			row: "HalfMarkedIsNeverAdopted", wantFailure: "without " + providers.MarkManaged,
			mutate: adopts(func(h providers.Holder) bool { return h == providers.Holder{} }),
		},
		"every marked instance is listed": {
			row: "InstallationsLeaveEachOtherAlone", wantFailure: "another installation is listed",
			alsoFails: []string{"ListHoldsOnlyItsInstallation", "ListLeavesOutWhatIsNotMarked"},
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					for _, i := range m.Instances() {
						if err == nil && i.Installation != "" && i.Installation != fake.DefaultInstallation {
							all = append(all, i)
						}
					}
					return all, err
				}
			},
		},
	}
}
