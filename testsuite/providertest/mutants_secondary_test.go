package providertest_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// explicit returns the options for a fake that creates a volume for each instance.
func explicit() []fake.Option {
	return withProfile(func(p *providers.Profile) { p.SecondaryResources = providers.SecondaryExplicit })
}

// mapLeftovers applies change to the leftovers of every inventory.
func (m *mutated) mapLeftovers(change func([]providers.Leftover) []providers.Leftover) {
	m.inventory = func(ctx context.Context) (providers.Inventory, error) {
		all, err := m.Faults.Inventory(ctx)
		all.Leftovers = change(all.Leftovers)
		return all, err
	}
}

func secondaryMutants() map[string]mutant {
	return map[string]mutant{
		"inventory has no leftovers": {
			row: "HalfMadeIsCollected", wantFailure: "are listed and deleted", opts: explicit(),
			alsoFails: []string{"OrphansAreListed", "OrphansAreTaken", "OrphansBlockNoCreate"},
			mutate: func(m *mutated) {
				m.mapLeftovers(func([]providers.Leftover) []providers.Leftover { return nil })
			},
		},
		"existing volume blocks Create": {
			row: "OrphansBlockNoCreate", wantFailure: "volume exists", opts: explicit(),
			alsoFails: []string{"HalfMadeIsTakenUp"},
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					if m.hasVolumeOnly(ctx, req.Name) {
						return "", providers.Wrap(providers.ErrPermanent, providers.OpCreate, "lab", "", errors.New("volume exists"))
					}
					return m.Faults.Create(ctx, req)
				}
			},
		},
		"reused volume survives Delete": {
			row: "OrphansBlockNoCreate", wantFailure: "the earlier volume must be deleted too", opts: explicit(),
			alsoFails: []string{"HalfMadeIsTakenUp"},
			mutate: func(m *mutated) {
				var old sync.Map
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					if m.hasVolumeOnly(ctx, req.Name) {
						old.Store(fake.ID(req.Name), true)
					}
					return m.Faults.Create(ctx, req)
				}
				m.remove = func(ctx context.Context, id string) error {
					if _, ok := old.Load(id); ok {
						m.Lose(id)
						return nil
					}
					return m.Faults.Delete(ctx, id)
				}
			},
		},
		"volume survives Delete": {
			row: "DeleteLeavesNothing", wantFailure: "resources remain after NotFound", opts: explicit(),
			alsoFails: []string{"OrphansBlockNoCreate", "HalfMadeIsTakenUp"},
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					if _, err := m.Faults.Get(ctx, id); err != nil {
						return m.Faults.Delete(ctx, id)
					}
					m.Lose(id)
					return nil
				}
			},
		},
	}
}

// hasVolumeOnly reports whether name has a volume but no instance.
func (m *mutated) hasVolumeOnly(ctx context.Context, name string) bool {
	_, err := m.Faults.Get(ctx, fake.ID(name))
	return errors.Is(err, providers.ErrNotFound) && len(m.Resources(name)) > 0
}

func leftoverMutants() map[string]mutant {
	each := func(change func(*providers.Leftover)) func(*mutated) {
		return func(m *mutated) {
			m.mapLeftovers(func(all []providers.Leftover) []providers.Leftover {
				for i := range all {
					change(&all[i])
				}
				return all
			})
		}
	}
	return map[string]mutant{
		"an old volume without its instance is not listed": {
			row: "OrphansAreListed", wantFailure: "the inventory lists the orphan", opts: explicit(),
			alsoFails: []string{"OrphansAreTaken", "OrphansBlockNoCreate"},
			mutate: func(m *mutated) {
				m.mapLeftovers(func(all []providers.Leftover) []providers.Leftover {
					return slices.DeleteFunc(all, func(l providers.Leftover) bool {
						return time.Since(l.CreatedAt) > time.Minute
					})
				})
			},
		},
		"a leftover has no kind": {
			row: "OrphansAreListed", wantFailure: "kind of", opts: explicit(),
			alsoFails: []string{"HalfMadeIsCollected"},
			mutate:    each(func(l *providers.Leftover) { l.Kind = "" }),
		},
		"a leftover has no installation": {
			row: "OrphansAreListed", wantFailure: "installation of", opts: explicit(),
			alsoFails: []string{"HalfMadeIsCollected"},
			mutate:    each(func(l *providers.Leftover) { l.Installation = "" }),
		},
		"a leftover has no ID": {
			row: "OrphansAreListed", wantFailure: "Should NOT be empty", opts: explicit(),
			alsoFails: []string{"HalfMadeIsCollected", "OrphansAreTaken"},
			mutate:    each(func(l *providers.Leftover) { l.ID = "" }),
		},
		"the volume of an instance is listed as a leftover": {
			row: "OrphansAreListed", wantFailure: "must not be leftovers", opts: explicit(),
			mutate: func(m *mutated) {
				m.inventory = func(ctx context.Context) (providers.Inventory, error) {
					all, err := m.Faults.Inventory(ctx)
					for _, i := range all.Instances {
						all.Leftovers = append(all.Leftovers, providers.Leftover{
							ID: i.ID, Kind: "volume", UID: i.UID, Installation: i.Installation,
						})
					}
					return all, err
				}
			},
		},
		"a leftover is not deleted": {
			row: "OrphansAreTaken", wantFailure: "the deleted leftover is gone", opts: explicit(),
			alsoFails: []string{"HalfMadeIsCollected"},
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					if _, err := m.Faults.Get(ctx, id); errors.Is(err, providers.ErrNotFound) {
						return nil
					}
					return m.Faults.Delete(ctx, id)
				}
			},
		},
		"deleted leftover stays listed": {
			row: "OrphansAreTaken", wantFailure: "a deleted leftover is still listed", opts: explicit(),
			mutate: func(m *mutated) {
				var once sync.Once
				var cached []providers.Leftover
				m.mapLeftovers(func(all []providers.Leftover) []providers.Leftover {
					if len(all) > 0 {
						once.Do(func() { cached = all })
					}
					return cached
				})
			},
		},
	}
}
