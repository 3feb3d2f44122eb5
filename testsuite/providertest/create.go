package providertest

import (
	"context"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func createRows() []Row {
	return []Row{
		{
			Name: "CreateIsIdempotent", Section: "2.1", run: createIsIdempotent,
			Breaks: "the workflow retries Create after a crash and leaks an instance",
		},
		{
			Name: "ConcurrentCreatesOfOneNameMakeOne", Section: "1.2", run: concurrentCreatesOfOneName,
			Breaks: "a timed-out activity overlaps its retry, and the proxy gets two instances",
		},
		{
			Name: "ConcurrentCreatesAreApart", Section: "1.2", run: concurrentCreatesAreApart,
			Breaks:  "two proxies created concurrently share an instance",
			Reports: []string{"k8s-proxmox/cluster-api-provider-proxmox#94"},
		},
		{
			Name: "CutOffCreateResumes", Section: "4.2", run: cutOffCreateResumes,
			Breaks: "a create interrupted by a worker shutdown never completes",
		},
		{
			Name: "GetSeesWhatCreateReturned", Section: "2.1", run: getSeesWhatCreateReturned,
			Breaks: "a stale NotFound makes the workflow create a duplicate",
		},
		{
			Name: "RecreateMakesAFreshOne", Section: "2.2", run: recreateMakesAFreshOne,
			Breaks: "a replacement adopts the deleted instance of the same name and disappears with it",
		},
		{
			Name: "CreateNeverSaysNotFound", Section: "5", run: createNeverSaysNotFound,
			Breaks: "metrics and logs show a failed create as a lost instance",
		},
	}
}

func createIsIdempotent(f *fixture) {
	req, id := f.createNew()
	first := f.get(id)
	require.Equal(f, id, f.create(req), "a repeated Create must return the same ID")
	f.waitRunning(id, ignoreInstance)
	require.Equal(f, id, f.create(req), "Create of a running instance must return the same ID")
	require.True(f, first.CreatedAt.Equal(f.get(id).CreatedAt), "the instance must not be recreated")
	f.waitListedOnce(req.UID)
}

// waitListedOnce waits until the UID is listed and requires exactly one instance.
func (f *fixture) waitListedOnce(uid string) providers.Instance {
	f.Helper()
	var found []providers.Instance
	f.eventually(f.suite.RunningWithin, "the instance is listed", func() bool {
		found = f.listByUID(uid)
		return len(found) > 0
	})
	require.Len(f, found, 1, "a proxy must have only one instance")
	return found[0]
}

// concurrency is the number of parallel calls in a row. It exceeds the activity slots that one
// provider usually has.
const concurrency = 8

func concurrentCreatesOfOneName(f *fixture) {
	req := f.request()
	ids, errs := f.createAll(repeat(req, concurrency))
	for i := range ids {
		require.NoError(f, errs[i])
		require.Equal(f, ids[0], ids[i], "concurrent creates must return the same ID")
	}
	f.waitListedOnce(req.UID)
}

func concurrentCreatesAreApart(f *fixture) {
	reqs := f.requests(concurrency)
	ids, errs := f.createAll(reqs)
	for i, id := range ids {
		require.NoError(f, errs[i])
		require.Equal(f, reqs[i].UID, f.get(id).UID, "the ID must resolve to the requested instance")
	}
	for _, req := range reqs {
		f.waitListedOnce(req.UID)
	}
}

// createAll runs the creates concurrently.
func (f *fixture) createAll(reqs []providers.CreateRequest) ([]string, []error) {
	ctx, cancel := f.callContext()
	defer cancel()
	ids, errs := make([]string, len(reqs)), make([]error, len(reqs))
	var calls sync.WaitGroup
	for i, req := range reqs {
		calls.Go(func() { ids[i], errs[i] = f.p.Create(ctx, req) })
	}
	calls.Wait()
	return ids, errs
}

func repeat(req providers.CreateRequest, n int) []providers.CreateRequest {
	out := make([]providers.CreateRequest, n)
	for i := range out {
		out[i] = req
	}
	return out
}

func cutOffCreateResumes(f *fixture) {
	for _, after := range []time.Duration{0, time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond} {
		req := f.request()
		ctx, cancel := context.WithTimeout(f.Context(), after)
		_, err := f.p.Create(ctx, req)
		cancel()
		if err != nil {
			require.ErrorIs(f, err, providers.ErrTransient, "an interrupted create must be retryable")
		}
		id := f.create(req)
		f.waitRunning(id, ignoreInstance)
		require.Equal(f, id, f.waitListedOnce(req.UID).ID)
	}
}

func getSeesWhatCreateReturned(f *fixture) {
	for _, req := range f.requests(concurrency) {
		id := f.create(req)
		found := f.get(id)
		require.Equal(f, id, found.ID)
		require.Equal(f, req.UID, found.UID)
	}
}

func recreateMakesAFreshOne(f *fixture) {
	req, id := f.createNew()
	old := f.get(id)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	if old.CreatedAt.Nanosecond() == 0 { // the backend's timestamps may have one-second resolution
		tick := time.Now().Add(time.Second)
		f.eventually(f.suite.GoneWithin+time.Second, "a second passes", func() bool { return time.Now().After(tick) })
	}
	req.Attempt++
	id = f.create(req)
	fresh := f.get(id)
	require.True(f, fresh.CreatedAt.After(old.CreatedAt), "created %s, predecessor %s", fresh.CreatedAt, old.CreatedAt)
	require.False(f, fresh.Deleting, "a new instance must not be Deleting")
	f.waitRunning(id, ignoreInstance)
	f.waitListedOnce(req.UID)
}

func createNeverSaysNotFound(f *fixture) {
	unnamed := f.request()
	unnamed.Name = "Not_A/Name"
	conflicting, _ := f.createNew()
	conflicting.UID += "-other"
	cancelled, cancel := context.WithCancel(f.Context())
	cancel()
	for _, tc := range []struct {
		ctx context.Context //nolint:containedctx // the row is about contexts
		req providers.CreateRequest
	}{{f.Context(), unnamed}, {f.Context(), conflicting}, {cancelled, f.request()}} {
		_, err := f.p.Create(tc.ctx, tc.req)
		require.Error(f, err)
		require.NotErrorIs(f, err, providers.ErrNotFound)
	}
}
