package providertest

import (
	"context"
	"errors"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func errorRows() []Row {
	return []Row{
		{
			Name: "ErrorsSayWhatFailed", Section: "5", run: errorsSayWhatFailed,
			Breaks: "the workflow takes the wrong branch, and metrics and spans get the wrong labels",
		},
		{
			Name: "ThrottlingCarriesRetryAfter", Section: "5", Needs: "Lab.Throttle", run: throttlingCarriesRetryAfter,
			Breaks: "a rate limit that clears in seconds delays a proxy for five minutes",
		},
	}
}

// requireError checks that err is a complete *providers.Error with the given operation and
// class.
func (f *fixture) requireError(err error, op string, class providers.Class) {
	f.Helper()
	require.Error(f, err, op)
	e, ok := errors.AsType[*providers.Error](err)
	require.True(f, ok, "%s returns %T, want *providers.Error: %v", op, err, err)
	require.Equal(f, class, e.Class, "class of: %v", err)
	require.ErrorIs(f, err, class)
	require.Equal(f, op, e.Op, "operation of: %v", err)
	require.Error(f, e.Err, "the backend's error must be wrapped in: %v", err)
	if f.suite.Name != "" {
		require.Equal(f, f.suite.Name, e.Provider, "provider of: %v", err)
	}
	require.NotEmpty(f, e.Provider, "provider of: %v", err)
	if op == providers.OpGet || op == providers.OpDelete {
		require.NotEmpty(f, e.ID, "ID of: %v", err)
	}
}

func errorsSayWhatFailed(f *fixture) {
	conflicting, _ := f.createNew()
	conflicting.UID += "-other"
	for _, id := range f.missingIDs() {
		for _, c := range f.calls(conflicting, id) {
			switch c.op {
			case providers.OpCreate:
				f.requireError(c.run(f.Context()), c.op, providers.ErrPermanent)
			case providers.OpGet:
				f.requireError(c.run(f.Context()), c.op, providers.ErrNotFound)
			}
		}
	}
	const malformed = "not an ID"
	for _, c := range f.calls(conflicting, malformed)[1:] {
		if c.op != providers.OpList {
			f.requireError(c.run(f.Context()), c.op, providers.ErrPermanent)
		}
	}
	cancelled, cancel := context.WithCancel(f.Context())
	cancel()
	for _, c := range f.calls(conflicting, malformed) {
		if c.op == providers.OpList {
			f.requireError(c.run(cancelled), c.op, providers.ErrTransient)
		}
	}
}

func throttlingCarriesRetryAfter(f *fixture) {
	req := f.request()
	defer f.suite.Lab.Throttle(f.hostT, f.p)()
	ctx, cancel := f.callContext()
	defer cancel()
	_, err := f.p.Create(ctx, req)
	f.requireError(err, providers.OpCreate, providers.ErrQuotaExceeded)
	require.Positive(f, providers.RetryAfter(err), "retry-after of: %v", err)
}
