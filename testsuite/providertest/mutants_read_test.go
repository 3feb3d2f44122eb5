package providertest_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func getMutants() map[string]mutant {
	return map[string]mutant{
		"an instance is Running before it has an address": {
			row: "RunningHasAnAddress", wantFailure: "Running with the IP",
			alsoFails: []string{"ListShowsStateAndAddress"},
			mutate:    func(m *mutated) { m.mapGet(func(i *providers.Instance) { i.IP = "" }) },
		},
		"listed address is invalid": {
			row: "RunningHasAnAddress", wantFailure: `Running with the IP "unknown"`,
			alsoFails: []string{"ListShowsStateAndAddress"},
			mutate:    func(m *mutated) { m.mapList(func(i *providers.Instance) { i.IP = "unknown" }) },
		},
		"instance never leaves Provisioning": {
			row: "BecomesRunning", wantFailure: "the instance runs",
			alsoFails: []string{
				"CreateIsIdempotent", "CutOffCreateResumes", "RecreateMakesAFreshOne", "UIDAndCreatedAtAreReadBack",
				"RunningHasAnAddress", "FreshIsNeverStopped", "GetShowsADyingInstance", "DeleteEndsInNotFound",
				"DeleteThatWaitsHasWaited", "DeleteLeavesNothing", "DeleteTouchesNoOther", "SubmitReturnsBeforeRunning",
				"HalfMadeIsTakenUp", "NoAddressYetIsProvisioning", "StoppedAfterwardsIsStopped", "UnknownStateIsStopped",
				"NoCapacityHasItsClass", "LogHasTheTiersOfTheProfile", "BackendCallsAreChildSpans",
				"CreateAndDeleteMayOverlap", "GetMayOverlapDeletes", "ListShowsStateAndAddress", "SkippedEntryIsNotAbsent",
				"ListAgreesOnTypeAndPlace",
			},
			opts:   []fake.Option{fake.WithProvisioning()},
			mutate: func(*mutated) {},
		},
		"unstarted instance is Stopped": {
			row: "FreshIsNeverStopped", wantFailure: "state of a new instance",
			alsoFails: []string{"SubmitReturnsBeforeRunning", "NoAddressYetIsProvisioning"},
			opts:      []fake.Option{fake.WithProvisioning(), fake.WithPace(pollsPerStep)},
			mutate: func(m *mutated) {
				var seen sync.Map
				m.mapGet(func(i *providers.Instance) {
					if _, again := seen.LoadOrStore(i.ID, true); !again {
						i.State = providers.StateStopped
					}
				})
			},
		},
		"new instance is Deleting": {
			row: "FreshIsNeverStopped", wantFailure: "a new instance must not be Deleting",
			alsoFails: []string{
				"RecreateMakesAFreshOne", "MalformedIDIsPermanent", "DeleteTouchesNoOther",
				"EndedContextReturnsAtOnce", "OnlyTheInstanceCountsAsMissing",
				"InstallationsLeaveEachOtherAlone",
			},
			mutate: func(m *mutated) { m.mapGet(func(i *providers.Instance) { i.Deleting = true }) },
		},
		"deleting instance is NotFound": {
			row: "GetShowsADyingInstance", wantFailure: "still listed",
			alsoFails: []string{
				"RecreateMakesAFreshOne", "DeleteLeavesNothing", "DeletedLeavesTheList", "DyingIsNotAdopted",
				"HalfMadeIsTakenUp", "CreateAndDeleteMayOverlap",
			},
			opts:   []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			mutate: dyingIsNotFound,
		},
		"deleting instance has no UID": {
			row: "GetShowsADyingInstance", wantFailure: "Not equal",
			opts:      []fake.Option{fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
			alsoFails: []string{"GetMayOverlapDeletes"},
			mutate: func(m *mutated) {
				m.mapGet(func(i *providers.Instance) {
					if i.Deleting {
						i.UID = ""
					}
				})
			},
		},
		"Get of an unknown instance is Permanent": {
			row: "MissingIsNotFound", wantFailure: "Target error should be in err chain",
			alsoFails: []string{"ErrorsSayWhatFailed", "CutOffPartIsNeverNotFound"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					matchesID := func(req providers.CreateRequest) bool { return fake.ID(req.Name) == e.ID }
					if e.Class == providers.ErrNotFound && !slices.ContainsFunc(m.Requests(), matchesID) {
						e.Class = providers.ErrPermanent
					}
					return e
				})
			},
		},
		"an unreachable backend is NotFound": {
			row: "UnreachableIsNeverNotFound", wantFailure: "during an outage",
			alsoFails: []string{"CutOffPartIsNeverNotFound"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if e.Op == providers.OpGet && strings.Contains(e.Error(), "does not answer") {
						e.Class = providers.ErrNotFound
					}
					return e
				})
			},
		},
		"an unreachable backend has an empty list": {
			row: "UnreachableIsNeverNotFound", wantFailure: "list during an outage",
			alsoFails: []string{"PartIsMissedWhole"},
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					if err != nil && strings.Contains(err.Error(), "does not answer") {
						return nil, nil
					}
					return all, err
				}
			},
		},
		"a malformed ID is NotFound": {
			row: "MalformedIDIsPermanent", wantFailure: "get of the malformed ID",
			alsoFails: []string{"ErrorsSayWhatFailed"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if e.Op == providers.OpGet && e.Class == providers.ErrPermanent {
						e.Class = providers.ErrNotFound
					}
					return e
				})
			},
		},
		"deleting a malformed ID succeeds": {
			row: "MalformedIDIsPermanent", wantFailure: "delete of the malformed ID",
			alsoFails: []string{"ErrorsSayWhatFailed"},
			mutate: func(m *mutated) {
				m.remove = func(ctx context.Context, id string) error {
					if err := m.Faults.Delete(ctx, id); !errors.Is(err, providers.ErrPermanent) {
						return err
					}
					return nil
				}
			},
		},
		"whitespace around an ID is accepted": {
			row: "MalformedIDIsPermanent", wantFailure: `\n"`,
			mutate: func(m *mutated) {
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					return m.Faults.Get(ctx, strings.TrimSpace(id))
				}
			},
		},
	}
}

func listMutants() map[string]mutant {
	return map[string]mutant{
		"list returns only the first page": {
			row: "ListHoldsWhatWasCreated", wantFailure: "the instance is listed",
			alsoFails: []string{"ConcurrentCreatesAreApart", "CutOffCreateResumes", "SkippedEntryIsNotAbsent"},
			mutate: func(m *mutated) {
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					slices.SortFunc(all, func(a, b providers.Instance) int { return a.CreatedAt.Compare(b.CreatedAt) })
					return all[:min(2, len(all))], err
				}
			},
		},
		"the list shows every installation": {
			row: "ListHoldsOnlyItsInstallation", wantFailure: "installation of mem/",
			alsoFails: []string{
				"ListLeavesOutWhatIsNotMarked", "UnknownStateIsStopped", "InstallationsLeaveEachOtherAlone",
			},
			mutate: func(m *mutated) {
				m.listMatching(func(providers.Instance) bool { return true })
			},
		},
		"list includes unmarked instances": {
			row: "ListLeavesOutWhatIsNotMarked", wantFailure: "mem/bare",
			alsoFails: []string{
				"ListHoldsOnlyItsInstallation", "UnknownStateIsStopped", "InstallationsLeaveEachOtherAlone",
			},
			mutate: func(m *mutated) {
				m.listMatching(func(i providers.Instance) bool { return i.Installation != "prod" })
			},
		},
		"list returns names instead of IDs": {
			row: "ListedIDsAreTaken", wantFailure: "malformed id",
			alsoFails: []string{
				"CutOffCreateResumes", "MarksSurviveARestart", "ListHoldsWhatWasCreated", "HalfMadeIsTakenUp",
				"UnknownStateIsStopped", "PartIsMissedWhole", "ThreeCreatesMakeOne", "CreateAndDeleteMayOverlap",
				"InstallationsLeaveEachOtherAlone", "SkippedEntryIsNotAbsent",
			},
			mutate: func(m *mutated) {
				m.mapList(func(i *providers.Instance) { i.ID = strings.TrimPrefix(i.ID, "mem/") })
			},
		},
		"list includes deleted instances": {
			row: "DeletedLeavesTheList", wantFailure: "the instance is unlisted",
			mutate: func(m *mutated) {
				var mu sync.Mutex
				seen := map[string]providers.Instance{}
				m.list = func(ctx context.Context) ([]providers.Instance, error) {
					all, err := m.Faults.ListByTag(ctx)
					mu.Lock()
					defer mu.Unlock()
					for _, i := range all {
						seen[i.ID] = i
					}
					return slices.Collect(maps.Values(seen)), err
				}
			},
		},
		"the inventory is empty": {
			row: "InventoryAgreesWithTheList", wantFailure: "the inventory must contain the instance",
			alsoFails: []string{"HalfMadeIsCollected", "SkippedEntryIsNotAbsent"},
			mutate: func(m *mutated) {
				m.inventory = func(context.Context) (providers.Inventory, error) { return providers.Inventory{}, nil }
			},
		},
	}
}
