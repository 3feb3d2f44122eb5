package providertest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

func identityMutants() map[string]mutant {
	return map[string]mutant{
		"owner mark is missing": {
			row: "CreateMarksTheInstance", wantFailure: "owner in Get",
			alsoFails: []string{
				"LabelsNeverReplaceMarks", "ForeignUIDIsPermanent", "ForeignInstallationIsPermanent",
				"MarksSurviveARestart", "InventoryAgreesWithTheList", "HalfMadeIsTakenUp",
			},
			mutate: func(m *mutated) { m.mapRequests(func(req *providers.CreateRequest) { req.Owner = "" }) },
		},
		"spec mark is missing": {
			row: "CreateMarksTheInstance", wantFailure: "spec mark in Get",
			alsoFails: []string{
				"LabelsNeverReplaceMarks", "ForeignUIDIsPermanent", "ForeignInstallationIsPermanent",
				"MarksSurviveARestart", "InventoryAgreesWithTheList", "HalfMadeIsTakenUp",
			},
			mutate: func(m *mutated) { m.mapRequests(func(req *providers.CreateRequest) { req.SpecMark = "" }) },
		},
		"list omits the owner": {
			row: "CreateMarksTheInstance", wantFailure: "owner in ListByTag",
			alsoFails: []string{"LabelsNeverReplaceMarks", "MarksSurviveARestart"},
			mutate:    func(m *mutated) { m.mapList(func(i *providers.Instance) { i.Owner = "" }) },
		},
		"label overwrites the UID mark": {
			row: "LabelsNeverReplaceMarks", wantFailure: "UID in Get",
			mutate: func(m *mutated) {
				m.mapRequests(func(req *providers.CreateRequest) {
					if uid, ok := req.Labels[providers.MarkUID]; ok {
						req.UID = uid
					}
				})
			},
		},
		"an instance of another UID is adopted": {
			row: "ForeignUIDIsPermanent", wantFailure: `Expected error with "Permanent"`,
			alsoFails: []string{
				"CreateNeverSaysNotFound", "ForeignInstallationIsPermanent", "ErrorsSayWhatFailed",
				"OneUIDWinsAName", "HalfMarkedIsNeverAdopted",
			},
			mutate: func(m *mutated) { m.mapErrors(ignoreForeign()) },
		},
		"conflict omits the owners": {
			row: "ForeignUIDIsPermanent", wantFailure: "the error must name",
			alsoFails: []string{"ForeignInstallationIsPermanent", "OneUIDWinsAName", "HalfMarkedIsNeverAdopted"},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error {
					if isForeign(e) {
						e.Err = errors.New("the name is taken")
					}
					return e
				})
			},
		},
		"conflict has the wrong error type": {
			row: "ForeignUIDIsPermanent", wantFailure: "needs a *ForeignError",
			alsoFails: []string{
				"ForeignInstallationIsPermanent", "OneUIDWinsAName", "HalfMarkedIsNeverAdopted",
				"UnpreparedCreateMakesNothing", "PrepareReturnsWithItsContext", "ThrottlingCarriesRetryAfter",
			},
			mutate: func(m *mutated) {
				m.mapErrors(func(e *providers.Error) error { e.Err = errors.New(e.Err.Error()); return e })
			},
		},
		"an instance of another installation is adopted": {
			row: "ForeignInstallationIsPermanent", wantFailure: `Expected error with "Permanent"`,
			alsoFails: []string{
				"CreateNeverSaysNotFound", "ForeignUIDIsPermanent", "ErrorsSayWhatFailed", "OneUIDWinsAName",
				"HalfMarkedIsNeverAdopted",
			},
			mutate: func(m *mutated) { m.mapErrors(ignoreForeign()) },
		},
		"ID omits the location": {
			row: "IDIsLocationAndName", wantFailure: "is not <location>/<name>",
			alsoFails: []string{
				"MalformedIDIsPermanent", "StoppedAfterwardsIsStopped", "UnknownStateIsStopped",
				"CutOffPartIsNeverNotFound",
			},
			mutate: bareName,
		},
		"ID depends on in-memory state": {
			row: "IDIsSelfContained", wantFailure: "no such instance",
			alsoFails: []string{
				"MarksSurviveARestart", "UnreachableIsNeverNotFound", "MalformedIDIsPermanent",
				"ErrorsSayWhatFailed",
			},
			mutate: func(m *mutated) {
				var created sync.Map
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					created.Store(id, true)
					return id, err
				}
				m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
					if _, ok := created.Load(id); !ok {
						return nil, notFound(id)
					}
					return m.Faults.Get(ctx, id)
				}
			},
		},
		"creation time is zero": {
			row: "UIDAndCreatedAtAreReadBack", wantFailure: "which is not within 1m0s of now",
			alsoFails: []string{"RecreateMakesAFreshOne", "ListHoldsWhatWasCreated"},
			mutate:    func(m *mutated) { m.mapInstances(func(i *providers.Instance) { i.CreatedAt = time.Time{} }) },
		},
		"the creation time is the time of the read": {
			row: "UIDAndCreatedAtAreReadBack", wantFailure: "CreatedAt must not change",
			alsoFails: []string{"CreateIsIdempotent"},
			mutate: func(m *mutated) {
				var reads atomic.Int64
				m.mapInstances(func(i *providers.Instance) { i.CreatedAt = time.Now().Add(time.Duration(reads.Add(1))) })
			},
		},
		"list has a different creation time": {
			row: "UIDAndCreatedAtAreReadBack", wantFailure: "CreatedAt in the list",
			mutate: func(m *mutated) { m.mapList(func(i *providers.Instance) { i.CreatedAt = time.Unix(1, 0) }) },
		},
		"UID is held only in memory": {
			row: "MarksSurviveARestart", wantFailure: "UID in Get after a restart",
			alsoFails: []string{"IDIsSelfContained"},
			mutate: func(m *mutated) {
				var uids sync.Map
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					uids.Store(id, req.UID)
					return id, err
				}
				m.mapInstances(func(i *providers.Instance) {
					i.UID = ""
					if uid, ok := uids.Load(i.ID); ok {
						i.UID = uid.(string)
					}
				})
			},
		},
	}
}

func ignoreForeign() func(*providers.Error) error {
	return func(e *providers.Error) error {
		if isForeign(e) {
			return nil
		}
		return e
	}
}

func isForeign(e *providers.Error) bool {
	_, ok := errors.AsType[*providers.ForeignError](e)
	return ok
}
