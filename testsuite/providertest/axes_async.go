package providertest

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// axesAsyncRows covers the async-ops axis.
func axesAsyncRows() []Row {
	return []Row{
		{
			Name: "LateFailureIsReported", Section: "4.12", Needs: "Lab.FailLate Lab.Reopen", run: lateFailureIsReported,
			applies: when(func(p providers.Profile) bool {
				return p.AsyncOps == providers.AsyncTaskHandle && p.CreateReturn == providers.CreateSubmit
			}, "a create cannot fail asynchronously"),
			Breaks: "the user never sees the cause, or NotFound starts an endless create loop",
		},
		{
			Name: "LockedIsNeitherGoneNorPermanent", Section: "4.12", Needs: "Lab.Lock", run: lockedIsNeitherGoneNorPermanent,
			applies: when(func(p providers.Profile) bool { return p.AsyncOps == providers.AsyncBackendLock },
				"the backend has no locks"),
			Breaks: "the workflow creates a duplicate while a task runs, or blocks until the proxy is edited",
		},
	}
}

func lateFailureIsReported(f *fixture) {
	classes := f.suite.Lab.LateClasses
	if len(classes) == 0 {
		classes = slices.DeleteFunc(providers.Classes(), func(c providers.Class) bool {
			return c == providers.ErrNotFound || c == providers.ErrQuotaExceeded && f.profile.Quota == providers.QuotaAbsent
		})
	}
	for _, class := range classes {
		f.suite.Lab.FailLate(f.hostT, f.p, class)
		req, id := f.createNew()
		f.waitCreateFailed(f.p, id, class)
		require.Equal(f, id, f.create(req), "retrying the same attempt must return the same ID")
		f.waitCreateFailed(f.p, id, class)
		f.waitCreateFailed(f.suite.Lab.Reopen(f.hostT, f.p), id, class)
		req.Attempt++
		f.waitRunning(f.create(req), ignoreInstance)
	}
}

// waitCreateFailed polls until Get reports a failed create with the given class.
func (f *fixture) waitCreateFailed(p providers.Provider, id string, class providers.Class) {
	f.Helper()
	var err error
	f.eventually(f.suite.RunningWithin, "the failure is reported", func() bool {
		_, err = f.tryGet(p, id)
		return err != nil
	})
	f.requireError(err, providers.OpCreate, class)
	require.True(f, providers.IsCreateFailed(err))
}

func lockedIsNeitherGoneNorPermanent(f *fixture) {
	req, id := f.createNew()
	last := f.waitRunning(id, ignoreInstance)
	unlock := f.suite.Lab.Lock(f.hostT, f.p, id)
	defer unlock()
	found, err := f.tryGet(f.p, id)
	if err != nil {
		f.requireError(err, providers.OpGet, providers.ErrTransient)
	} else {
		require.Equal(f, last.State, found.State, "Get of a locked instance must return its last state")
	}
	f.requireError(f.p.Delete(f.Context(), id), providers.OpDelete, providers.ErrTransient)
	unlock()
	require.Equal(f, req.UID, f.get(id).UID, "the instance must still exist")
	f.delete(id)
	f.waitGone(id, ignoreInstance)
}
