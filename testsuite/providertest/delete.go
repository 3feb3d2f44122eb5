package providertest

import (
	"sync"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func deleteRows() []Row {
	return []Row{
		{
			Name: "DeleteEndsInNotFound", Section: "2.3", run: deleteEndsInNotFound,
			Breaks: "the workflow waits for NotFound and never completes",
		},
		{
			Name: "DeleteThatWaitsHasWaited", Section: "4.3", run: deleteThatWaitsHasWaited,
			applies: when(deleteWaits, "delete returns early"),
			Breaks:  "callers that trust the profile assume that the instance is gone",
		},
		{
			Name: "DeleteMayBeRepeated", Section: "2.3", run: deleteMayBeRepeated,
			Breaks: "a Delete repeated by GC or after a crash fails",
		},
		{
			Name: "DeletesMayOverlap", Section: "2.3", run: deletesMayOverlap,
			Breaks: "concurrent deletes by the workflow and GC fail",
		},
		{
			Name: "DeleteOfWhatNeverWasIsNil", Section: "2.3", run: deleteOfWhatNeverWas,
			Breaks: "deletion after a create with an unknown outcome never completes",
		},
		{
			Name: "DeleteLeavesNothing", Section: "2.3", Needs: "Lab.Leftovers", run: deleteLeavesNothing,
			Breaks:  "disks, files and addresses leak and keep costing money",
			Reports: []string{"UPC/ravada#39"},
		},
		{
			Name: "DeleteTouchesNoOther", Section: "2.3", run: deleteTouchesNoOther,
			Breaks: "deleting one proxy removes another's instance",
		},
	}
}

func deleteEndsInNotFound(f *fixture) {
	_, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
}

func deleteThatWaitsHasWaited(f *fixture) {
	_, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.delete(id)
	_, err := f.tryGet(f.p, id)
	require.ErrorIs(f, err, providers.ErrNotFound, "the profile says that Delete waits")
}

func deleteWaits(p providers.Profile) bool { return p.DeleteReturn == providers.DeleteWaits }

func deleteMayBeRepeated(f *fixture) {
	_, id := f.createNew()
	f.delete(id)
	f.delete(id)
	f.waitGone(id, func(providers.Instance) { f.delete(id) })
	f.delete(id)
}

func deletesMayOverlap(f *fixture) {
	_, id := f.createNew()
	ctx, cancel := f.callContext()
	defer cancel()
	errs := make([]error, concurrency)
	var calls sync.WaitGroup
	for i := range errs {
		calls.Go(func() { errs[i] = f.p.Delete(ctx, id) })
	}
	calls.Wait()
	for _, err := range errs {
		require.NoError(f, err)
	}
	f.waitGone(id, ignoreInstance)
}

func deleteOfWhatNeverWas(f *fixture) {
	for _, id := range f.missingIDs() {
		f.delete(id)
	}
}

func deleteLeavesNothing(f *fixture) {
	req, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	require.Empty(f, f.suite.Lab.Leftovers(f.hostT, f.p, req.UID), "resources remain after NotFound")
}

func deleteTouchesNoOther(f *fixture) {
	otherReq, other := f.createNew()
	_, id := f.createNew()
	f.waitRunning(other, ignoreInstance)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	found := f.get(other)
	require.Equal(f, providers.StateRunning, found.State)
	require.False(f, found.Deleting)
	f.waitListedOnce(otherReq.UID)
}
