package providertest

import (
	"errors"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func concurrencyRows() []Row {
	return []Row{
		{
			Name: "ThreeCreatesMakeOne", Section: "1.2", run: threeCreatesMakeOne,
			Breaks:  "overlapping retries create a second instance, which leaks",
			Reports: []string{"kubernetes-sigs/cluster-api-provider-aws#5794", "paperclipinc/karpenter-provider-hetzner#53"},
		},
		{
			Name: "OneUIDWinsAName", Section: "2.1", run: oneUIDWinsAName,
			Breaks:  "two proxies share one instance, and deleting either removes it",
			Reports: []string{"paperclipinc/karpenter-provider-hetzner#53"},
		},
		{
			Name: "CreateAndDeleteMayOverlap", Section: "1.2", run: createAndDeleteMayOverlap,
			Breaks: "a timed-out create races the delete and leaves the name stuck or duplicated",
		},
		{
			Name: "ListMayOverlapOthers", Section: "2.4", run: listMayOverlapOthers,
			Breaks: "GC lists an instance before it has an owner, and deletes it",
		},
		{
			Name: "GetMayOverlapDeletes", Section: "2.2", run: getMayOverlapDeletes,
			Breaks: "while GC deletes its instance, the workflow completes too early or never",
		},
	}
}

// rounds is how often a row repeats a race.
const rounds = 3

// threeCreatesMakeOne races three creates, before and after the instance exists.
func threeCreatesMakeOne(f *fixture) {
	const callers = 3
	req := f.request()
	first := ""
	for range rounds {
		ids, errs := f.createAll(repeat(req, callers))
		for i := range ids {
			require.NoError(f, errs[i])
			if first == "" {
				first = ids[i]
			}
			require.Equal(f, first, ids[i], "one name must have one ID")
		}
		require.Equal(f, first, f.waitListedOnce(req.UID).ID)
	}
}

func oneUIDWinsAName(f *fixture) {
	reqs := f.requests(concurrency)
	for i := range reqs {
		reqs[i].Name = reqs[0].Name
	}
	ids, errs := f.createAll(reqs)
	winner := -1
	for i, err := range errs {
		if err == nil {
			require.Negative(f, winner, "more than one UID got the name")
			winner = i
		}
	}
	require.GreaterOrEqual(f, winner, 0, "no UID got the name: %v", errors.Join(errs...))
	holder := providers.Holder{UID: reqs[winner].UID, Installation: reqs[winner].Installation}
	for i, err := range errs {
		unmarked := f.profile.GCMark == providers.MarkWindow && errors.Is(err, providers.ErrTransient)
		if i != winner && !unmarked { // in a mark window the owner may not be written yet
			f.requireForeignError(err, holder, reqs[i])
		}
	}
	require.Equal(f, holder.UID, f.get(ids[winner]).UID, "the instance must belong to the winner")
	f.waitListedOnce(holder.UID)
}

// createAndDeleteMayOverlap accepts either winner of the race, then checks that the name is
// still usable.
func createAndDeleteMayOverlap(f *fixture) {
	req, id := f.createNew()
	ids := map[string]bool{id: true}
	for range rounds {
		for createdID := range f.raceCreateAndDelete(req, id) {
			id, ids[createdID] = createdID, true
		}
		require.LessOrEqual(f, len(f.listByUID(req.UID)), 1, "a proxy must have only one instance")
	}
	for createdID := range ids {
		f.delete(createdID)
		f.waitGone(createdID, func(providers.Instance) { f.delete(createdID) })
	}
	req.Attempt++
	id = f.create(req)
	f.waitRunning(id, ignoreInstance)
	require.Equal(f, id, f.waitListedOnce(req.UID).ID)
}

// raceCreateAndDelete runs three creates and three deletes concurrently and returns the IDs from
// the successful creates.
func (f *fixture) raceCreateAndDelete(req providers.CreateRequest, id string) map[string]bool {
	f.Helper()
	const callers = 3
	ctx, cancel := f.callContext()
	defer cancel()
	ids, errs := make([]string, callers), make([]error, 2*callers)
	var calls sync.WaitGroup
	for i := range callers {
		calls.Go(func() { ids[i], errs[i] = f.p.Create(ctx, req) })
		calls.Go(func() { errs[callers+i] = f.p.Delete(ctx, id) })
	}
	calls.Wait()
	created := map[string]bool{}
	for i, err := range errs {
		switch {
		case err != nil:
			require.ErrorIs(f, err, providers.ErrTransient, "losing the race must be retryable")
		case i < callers:
			created[ids[i]] = true
		}
	}
	return created
}

func listMayOverlapOthers(f *fixture) {
	reqs := f.requests(concurrency)
	errs := make(chan error, concurrency*lifecycleCalls)
	var others sync.WaitGroup
	for _, req := range reqs {
		others.Go(func() { f.runLifecycle(req, errs) })
	}
	done := make(chan struct{})
	go func() { defer close(done); others.Wait() }()
	defer func() { <-done }()
	for listing := true; listing; {
		select {
		case <-done:
			listing = false
		case <-time.After(f.suite.Poll):
		}
		f.requireValidList(f.list())
	}
	close(errs)
	for err := range errs {
		require.NoError(f, err)
	}
}

// requireValidList checks that a list has no foreign, partly marked or duplicate entries.
func (f *fixture) requireValidList(all []providers.Instance) {
	f.Helper()
	ids, uids := map[string]bool{}, map[string]bool{}
	for _, i := range all {
		require.NotEmpty(f, i.ID)
		require.False(f, ids[i.ID], "%s is listed twice", i.ID)
		require.Equal(f, f.suite.Installation, i.Installation, "installation of %s", i.ID)
		require.False(f, i.UID != "" && uids[i.UID], "UID %s has two instances", i.UID)
		if f.profile.GCMark != providers.MarkWindow {
			require.NotEmpty(f, i.UID, "%s is listed before it is marked", i.ID)
			require.False(f, i.CreatedAt.IsZero(), "%s is listed without a creation time", i.ID)
		}
		ids[i.ID], uids[i.UID] = true, true
	}
}

func getMayOverlapDeletes(f *fixture) {
	const callers = 3
	req, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	var calls sync.WaitGroup
	deletes := make([]error, callers)
	for i := range callers {
		calls.Go(func() { f.readUntilGone(req, id) })
		calls.Go(func() {
			ctx, cancel := f.callContext()
			defer cancel()
			deletes[i] = f.p.Delete(ctx, id)
		})
	}
	calls.Wait()
	for _, err := range deletes {
		require.NoError(f, err, "concurrent deletes must succeed")
	}
	f.waitGone(id, ignoreInstance)
}

// readUntilGone polls until NotFound, then once more. It runs in its own goroutine, so it must
// not use require.
func (f *fixture) readUntilGone(req providers.CreateRequest, id string) {
	ctx, cancel := f.cleanupContext()
	defer cancel()
	for ctx.Err() == nil {
		found, err := f.p.Get(ctx, id)
		switch {
		case err == nil:
			assert.Equal(f, req.UID, found.UID, "UID during deletion")
		case errors.Is(err, providers.ErrNotFound):
			_, err = f.p.Get(ctx, id)
			assert.ErrorIs(f, err, providers.ErrNotFound, "the instance reappeared after NotFound")
			return
		case ctx.Err() == nil:
			assert.ErrorIs(f, err, providers.ErrTransient, "Get during deletion")
		}
		<-time.After(f.suite.Poll)
	}
}
