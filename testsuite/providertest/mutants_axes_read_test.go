package providertest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func axesStateMutants() map[string]mutant {
	return map[string]mutant{
		"unresponsive guest agent is an error": {
			row: "NoAddressYetIsProvisioning", wantFailure: "the agent is not connected",
			opts: withProfile(func(p *providers.Profile) { p.IPSource = providers.IPDiscovered }),
			mutate: func(m *mutated) {
				var mu sync.Mutex
				polls := map[string]int{}
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					mu.Lock()
					defer mu.Unlock()
					if polls[id]++; err == nil && found.State == providers.StateProvisioning && polls[id] > pollsPerStep {
						err = errors.New("the agent is not connected")
						return nil, providers.Wrap(providers.ErrTransient, providers.OpGet, "lab", id, err)
					}
					return found, err
				}
			},
		},
		"stopped instance appears Provisioning": {
			row: "StoppedAfterwardsIsStopped", wantFailure: "state after power-off",
			alsoFails: []string{"UnknownStateIsStopped"},
			opts: withProfile(func(p *providers.Profile) {
				p.ProvisioningState, p.Readiness = providers.ProvisioningMarker, providers.ReadinessProvisioningWindow
			}),
			mutate: func(m *mutated) {
				m.mapInstances(func(i *providers.Instance) {
					if i.State == providers.StateStopped {
						i.State = providers.StateProvisioning
					}
				})
			},
		},
		"unknown state is passed through": {
			row: "UnknownStateIsStopped", wantFailure: "unknown backend state",
			mutate: func(m *mutated) {
				m.mapInstances(func(i *providers.Instance) {
					if state, ok := strings.CutPrefix(i.Reason, "unknown state "); ok {
						i.State = providers.State(state)
					}
				})
			},
		},
	}
}

// isPartUnreachable reports whether err comes from the location used as Lab.Part.
func isPartUnreachable(err error) bool {
	return err != nil && strings.Contains(err.Error(), fake.Elsewhere+" does not answer")
}

func axesPartMutants() map[string]mutant {
	omits := withProfile(func(p *providers.Profile) { p.ListPartial = providers.ListOmitUnreachable })
	return map[string]mutant{
		"unreachable part is silently omitted": {
			row: "PartIsMissedWhole", wantFailure: "An error is expected",
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					if isPartUnreachable(err) {
						unreachable := func(i providers.Instance) bool { return strings.HasPrefix(i.ID, fake.Elsewhere) }
						return slices.DeleteFunc(m.Instances(), unreachable), nil
					}
					return all, err
				}
			},
		},
		"inventory does not report omissions": {
			row: "PartIsLeftOutByName", wantFailure: "must name the omitted part", opts: omits,
			mutate: func(m *mutated) {
				m.inventory = func(ctx context.Context) (providers.Inventory, error) {
					inventory, err := m.Faults.Inventory(ctx)
					inventory.Omitted = nil
					return inventory, err
				}
			},
		},
		"omit-unreachable list fails": {
			row: "PartIsLeftOutByName", wantFailure: "does not answer", opts: omits,
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					inventory, err := m.Faults.Inventory(ctx)
					if err == nil && len(inventory.Omitted) > 0 {
						return nil, providers.Wrap(providers.ErrTransient, providers.OpList, "lab", "",
							errors.New(inventory.Omitted[0]+" does not answer"))
					}
					return inventory.Instances, err
				}
			},
		},
		"absence from a partial list is NotFound": {
			row: "CutOffPartIsNeverNotFound", wantFailure: "class of",
			opts: withProfile(func(p *providers.Profile) { p.NotFound = providers.NotFoundListAndMiss }),
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					if isPartUnreachable(err) {
						return nil, notFound(id)
					}
					return found, err
				}
			},
		},
		"every 404 is NotFound": {
			row: "OnlyTheInstanceCountsAsMissing", wantFailure: "an unrelated resource is missing",
			opts: withProfile(func(p *providers.Profile) { p.NotFound = providers.NotFoundStatus404 }),
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					if backendErr, ok := errors.AsType[*fake.BackendError](err); ok && backendErr.Status == 404 {
						return nil, notFound(id)
					}
					return found, err
				}
			},
		},
		"Delete ignores every 404": {
			row: "OnlyTheInstanceCountsAsMissing", wantFailure: "an unrelated resource is missing",
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					err := m.Faults.Delete(ctx, id)
					if err != nil && strings.Contains(err.Error(), "not found") {
						return nil
					}
					return err
				}
			},
		},
		"no capacity is Transient": {
			row: "NoCapacityHasItsClass", wantFailure: "class of",
			alsoFails: []string{"ThrottlingCarriesRetryAfter"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if e.Class == providers.ErrQuotaExceeded {
						e.Class = providers.ErrTransient
					}
					return e
				})
			},
		},
		"Create without capacity leaks a volume": {
			row: "NoCapacityHasItsClass", wantFailure: "a create without capacity left resources behind",
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if errors.Is(err, providers.ErrQuotaExceeded) {
						m.PlantVolume(providers.Leftover{ID: fake.ID(req.Name), Kind: "volume", UID: req.UID})
					}
					return id, err
				}
			},
		},
		"Check omits capacity": {
			row: "NoCapacityHasItsClass", wantFailure: "must return details from Check",
			opts: withProfile(func(p *providers.Profile) { p.Quota = providers.QuotaAbsent }),
			mutate: func(m *mutated) {
				m.check = func(ctx context.Context) []providers.TargetStatus {
					all := m.Faults.Check(ctx)
					for n := range all {
						all[n].Details = nil
					}
					return all
				}
			},
		},
	}
}

func axesAsyncMutants() map[string]mutant {
	tasks := withProfile(func(p *providers.Profile) { p.AsyncOps = providers.AsyncTaskHandle })
	locks := withProfile(func(p *providers.Profile) { p.AsyncOps = providers.AsyncBackendLock })
	return map[string]mutant{
		"async create failure is NotFound": {
			row: "LateFailureIsReported", wantFailure: "class of", opts: tasks,
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					if providers.IsCreateFailed(err) {
						return nil, notFound(id)
					}
					return found, err
				}
			},
		},
		"async create failure is reported as a failed Get": {
			row: "LateFailureIsReported", wantFailure: "operation of", opts: tasks,
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					found, err := m.Faults.Get(ctx, id)
					if e, ok := errors.AsType[*providers.Error](err); ok {
						e.Op = providers.OpGet
					}
					return found, err
				}
			},
		},
		"Delete of a locked instance is Permanent": {
			row: "LockedIsNeitherGoneNorPermanent", wantFailure: "class of", opts: locks,
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					err := m.Faults.Delete(ctx, id)
					if isLocked(err) {
						return providers.Wrap(providers.ErrPermanent, providers.OpDelete, "lab", id, err)
					}
					return err
				}
			},
		},
		"Delete of a locked instance is ignored": {
			row: "LockedIsNeitherGoneNorPermanent", wantFailure: "An error is expected", opts: locks,
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					if err := m.Faults.Delete(ctx, id); !isLocked(err) {
						return err
					}
					return nil
				}
			},
		},
	}
}

func isLocked(err error) bool {
	backendErr, ok := errors.AsType[*fake.BackendError](err)
	return ok && backendErr.Status == 423
}
