package providertest

import (
	"context"
	"errors"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func prepareRows() []Row {
	const needs = "Lab.Unprepare"
	return []Row{
		{
			Name: "UnpreparedCreateMakesNothing", Section: "2.5", Needs: needs, run: unpreparedCreateMakesNothing,
			Breaks: "a create holds its slot during a download, and a proxy deleted meanwhile leaks an instance",
		},
		{
			Name: "PreparedCreateIsMade", Section: "2.5", Needs: needs, run: preparedCreateIsMade,
			Breaks: "the workflow alternates between Prepare and Create forever",
		},
		{
			Name: "PrepareMakesNoInstance", Section: "2.5", Needs: needs, run: prepareMakesNoInstance,
			Breaks: "a proxy deleted during Prepare leaks an instance",
		},
		{
			Name: "PrepareReturnsWithItsContext", Section: "2.5", Needs: needs, run: prepareReturnsWithItsContext,
			Breaks: "deleting a proxy does not cancel its download",
		},
	}
}

func (f *fixture) preparer() providers.Preparer {
	f.Helper()
	preparer, ok := providers.As[providers.Preparer](f.p)
	require.True(f, ok, "Suite.Lab.Unprepare is set, but the provider is not a Preparer")
	return preparer
}

func (f *fixture) unpreparedRequest() providers.CreateRequest {
	f.Helper()
	restore := f.suite.Lab.Unprepare(f.hostT, f.p)
	f.Cleanup(restore)
	return f.request()
}

// prepare calls Prepare as the workflow does: without user-data, labels or the spec mark.
func (f *fixture) prepare(ctx context.Context, req providers.CreateRequest) error {
	f.Helper()
	return f.preparer().Prepare(ctx, providers.CreateRequest{
		Name: req.Name, UID: req.UID, Attempt: req.Attempt, Installation: req.Installation, Owner: req.Owner,
		Placement: req.Placement, Port: req.Port,
	})
}

func unpreparedCreateMakesNothing(f *fixture) {
	req := f.unpreparedRequest()
	ctx, cancel := f.callContext()
	defer cancel()
	_, err := f.p.Create(ctx, req)
	notPrepared, ok := errors.AsType[*providers.NotPreparedError](err)
	require.True(f, ok, "an unprepared Create must return a *NotPreparedError: %v", err)
	require.NotEmpty(f, notPrepared.What)
	require.ErrorIs(f, err, providers.ErrTransient)
	require.Empty(f, f.listByUID(req.UID), "no instance may be created")
}

func preparedCreateIsMade(f *fixture) {
	req := f.unpreparedRequest()
	ctx, cancel := f.callContext()
	defer cancel()
	for range 2 {
		require.NoError(f, f.prepare(ctx, req), "Prepare must be idempotent")
	}
	f.create(req)
}

func prepareMakesNoInstance(f *fixture) {
	req := f.unpreparedRequest()
	ctx, cancel := f.callContext()
	defer cancel()
	require.NoError(f, f.prepare(ctx, req))
	require.Empty(f, f.listByUID(req.UID))
}

func prepareReturnsWithItsContext(f *fixture) {
	req := f.unpreparedRequest()
	ctx, cancel := context.WithCancel(f.Context())
	cancel()
	require.Error(f, f.prepare(ctx, req), "a cancelled Prepare must fail")
	_, err := f.p.Create(f.Context(), req)
	_, notPrepared := errors.AsType[*providers.NotPreparedError](err)
	require.True(f, notPrepared, "Create must still be unprepared: %v", err)
}
