package providertest_test

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// withProfile returns the options for a fake whose default profile is modified by choose.
func withProfile(choose func(*providers.Profile)) []fake.Option {
	p := defaultProfile()
	choose(&p)
	return []fake.Option{fake.WithProfile(p)}
}

func allocated() []fake.Option {
	return withProfile(func(p *providers.Profile) { p.PrimaryKey = providers.KeyAllocated })
}

func axesCreateMutants() map[string]mutant {
	return map[string]mutant{
		"submitting Create blocks": {
			row: "SubmitReturnsBeforeRunning", wantFailure: "Create only submits",
			opts: withProfile(func(p *providers.Profile) { p.Readiness = providers.ReadinessProvisioningWindow }),
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					m.Finish(id)
					return id, err
				}
			},
		},
		"only ten keys are available": {
			row: "AllocatedIDsAreDistinct", wantFailure: "the ID must resolve to the requested instance", opts: allocated(),
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if all := m.Instances(); len(all) > 10 {
						id = all[0].ID
					}
					return id, err
				}
			},
		},
		"ID omits the name": {
			row: "AllocatedIDHoldsTheName", wantFailure: "must contain the name",
			alsoFails: []string{
				"ReusedKeyIsAnotherInstance", "StoppedAfterwardsIsStopped", "UnknownStateIsStopped",
				"CutOffPartIsNeverNotFound", "WithoutUIDIsListed",
			},
			opts: allocated(), mutate: bareKey,
		},
		"lookup uses only the key": {
			row: "ReusedKeyIsAnotherInstance", wantFailure: "key may have been reused", opts: allocated(),
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					return m.Faults.Get(ctx, m.withKeyOf(id))
				}
				m.remove = func(ctx context.Context, id string) error { return m.Faults.Delete(ctx, m.withKeyOf(id)) }
			},
		},
		"Create adopts a deleting instance": {
			row: "DyingIsNotAdopted", wantFailure: "is being deleted",
			opts: []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if err != nil && strings.Contains(err.Error(), "still being deleted") {
						return fake.ID(req.Name), nil
					}
					return id, err
				}
			},
		},
		"Create ignores read lag": {
			row: "LaggingReadIsWaitedFor", wantFailure: "no such instance",
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if m.Lags() {
						m.Hide(id)
					}
					return id, err
				}
			},
		},
	}
}

// withKeyOf returns the ID of the instance that currently has the key of id.
func (m *mutated) withKeyOf(id string) string {
	key, _, _ := strings.Cut(id, "-")
	for _, i := range m.Instances() {
		if keyed.MatchString(id) && strings.HasPrefix(i.ID, key+"-") {
			return i.ID
		}
	}
	return id
}

var keyed = regexp.MustCompile(`^mem/[0-9]+-proxy-[a-z2-7]{16}$`)

// bareKey strips the name from returned IDs and restores it in arguments.
func bareKey(m *mutated) {
	short := func(id string) string { key, _, _ := strings.Cut(id, "-"); return key }
	long := func(id string) string {
		for _, i := range m.Instances() {
			if short(i.ID) == id {
				return i.ID
			}
		}
		if key, ok := strings.CutPrefix(id, "mem/"); ok && key != "" && strings.Trim(key, "0123456789") == "" {
			return id + "-gone"
		}
		return strings.ReplaceAll(id, "-", "?")
	}
	m.mapIDs(short, long)
}

func axesMarkMutants() map[string]mutant {
	window := withProfile(func(p *providers.Profile) { p.GCMark = providers.MarkWindow })
	return map[string]mutant{
		"an instance without marks is listed": {
			row: "UnmarkedIsNotListed", wantFailure: "an instance without marks is listed", opts: window,
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					for _, i := range m.Instances() {
						if i.UID == "" && i.Installation == "" && i.ID != fake.ID("bare") {
							all = append(all, i)
						}
					}
					return all, err
				}
			},
		},
		"every restart creates another instance": {
			row: "HalfMadeIsTakenUp", wantFailure: "a proxy must have only one instance",
			mutate: func(m *mutated) {
				var crashed atomic.Bool
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					defer func() {
						if r := recover(); r != nil {
							crashed.Store(true)
							panic(r)
						}
					}()
					if crashed.Load() {
						req.Name += "-again"
					}
					return m.Faults.Create(ctx, req)
				}
			},
		},
		"restart rewrites the creation time": {
			row: "WrittenCreatedAtSurvivesARestart", wantFailure: "before the restart",
			opts: withProfile(func(p *providers.Profile) { p.CreatedAt = providers.CreatedAtWritten }),
			mutate: func(m *mutated) {
				var known sync.Map
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					before := len(m.Instances())
					id, err := m.Faults.Create(ctx, req)
					if _, seen := known.LoadOrStore(id, true); !seen && before == len(m.Instances()) && err == nil {
						m.SetCreatedAt(id, time.Now().Add(time.Second))
					}
					return id, err
				}
			},
		},
	}
}
