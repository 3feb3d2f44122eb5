package providertest_test

import (
	"context"
	"errors"

	"github.com/egressfleet/egressfleet/providers"
)

func prepareMutants() map[string]mutant {
	const makesNothing, returns = "UnpreparedCreateMakesNothing", "PrepareReturnsWithItsContext"
	return map[string]mutant{
		"Create prepares implicitly": {
			row: makesNothing, wantFailure: "must return a *NotPreparedError", alsoFails: []string{returns},
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if _, notPrepared := errors.AsType[*providers.NotPreparedError](err); !notPrepared {
						return id, err
					}
					if err := m.Faults.Prepare(ctx, req); err != nil {
						return "", err
					}
					return m.Faults.Create(ctx, req)
				}
			},
		},
		"unprepared Create is Permanent": {
			row: makesNothing, wantFailure: "Transient",
			mutate: func(m *mutated) {
				m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
					id, err := m.Faults.Create(ctx, req)
					if notPrepared, ok := errors.AsType[*providers.NotPreparedError](err); ok {
						return "", providers.Wrap(providers.ErrPermanent, providers.OpCreate, "lab", "", notPrepared)
					}
					return id, err
				}
			},
		},
		"Prepare does nothing": {
			row: "PreparedCreateIsMade", wantFailure: "image a on host b", alsoFails: []string{returns},
			mutate: func(m *mutated) {
				m.prepare = func(context.Context, providers.CreateRequest) error { return nil }
			},
		},
		"Prepare creates the instance": {
			row: "PrepareMakesNoInstance", wantFailure: "Should be empty",
			mutate: func(m *mutated) {
				m.prepare = func(ctx context.Context, req providers.CreateRequest) error {
					if err := m.Faults.Prepare(ctx, req); err != nil {
						return err
					}
					_, err := m.Faults.Create(ctx, req)
					return err
				}
			},
		},
		"Prepare ignores cancellation": {
			row: returns, wantFailure: "a cancelled Prepare",
			mutate: func(m *mutated) {
				m.prepare = func(ctx context.Context, req providers.CreateRequest) error {
					return m.Faults.Prepare(context.WithoutCancel(ctx), req)
				}
			},
		},
	}
}
