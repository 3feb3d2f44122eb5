package providertest_test

import (
	"context"
	"log/slog"
	"slices"

	"github.com/egressfleet/egressfleet/providers"
)

func incompleteListMutants() map[string]mutant {
	return map[string]mutant{
		"an instance without a UID is not listed": {
			row: "WithoutUIDIsListed", wantFailure: "an instance without a UID is listed",
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					return slices.DeleteFunc(all, func(i providers.Instance) bool { return i.UID == "" }), err
				}
			},
		},
		"a deletion during the listing hides another instance": {
			row: "SkippedEntryIsNotAbsent", wantFailure: "is neither listed nor reported as omitted",
			mutate: func(m *mutated) {
				m.inventory = func(ctx context.Context) (providers.Inventory, error) {
					before := len(m.Instances())
					all, err := m.Faults.Inventory(ctx)
					if len(m.Instances()) < before && len(all.Instances) > 0 {
						all.Instances = all.Instances[1:]
					}
					return all, err
				}
			},
		},
		"missing UID is invented": {
			row: "WithoutUIDIsListed", wantFailure: "must have an empty UID",
			mutate: func(m *mutated) {
				m.mapList(func(i *providers.Instance) {
					if i.UID == "" {
						i.UID = i.ID
					}
				})
			},
		},
		"a list has no states": {
			row: "ListShowsStateAndAddress", wantFailure: "the list shows the instance as Running",
			alsoFails: []string{"UnknownStateIsStopped"},
			mutate: func(m *mutated) {
				m.mapList(func(i *providers.Instance) { i.State, i.IP = "", "" })
			},
		},
		"a list shows the address of another instance": {
			row: "ListShowsStateAndAddress", wantFailure: "address of",
			mutate: func(m *mutated) {
				m.mapList(func(i *providers.Instance) {
					if i.IP != "" {
						i.IP = "127.8.8.8"
					}
				})
			},
		},
		"a list shows another machine type": {
			row: "ListAgreesOnTypeAndPlace", wantFailure: "machine type of",
			mutate: func(m *mutated) { m.mapList(func(i *providers.Instance) { i.MachineType = "other" }) },
		},
		"a list shows another region": {
			row: "ListAgreesOnTypeAndPlace", wantFailure: "region of",
			mutate: func(m *mutated) { m.mapList(func(i *providers.Instance) { i.Region = "other" }) },
		},
		"a list shows another zone": {
			row: "ListAgreesOnTypeAndPlace", wantFailure: "zone of",
			mutate: func(m *mutated) { m.mapList(func(i *providers.Instance) { i.Zone = "other" }) },
		},
		"omitted part is not logged": {
			row: "LeftOutIsLogged", wantFailure: "the log must name the omitted part",
			opts: withProfile(func(p *providers.Profile) {
				p.ListPartial, p.Logging = providers.ListOmitUnreachable, providers.LoggingOutcomeOnly
			}),
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(providers.WithLogger(ctx, slog.New(slog.DiscardHandler)))
					providers.Logger(ctx).Log(ctx, providers.LevelOutcome, "list")
					return all, err
				}
			},
		},
	}
}
