package providertest

import (
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func adoptionRows() []Row {
	return []Row{
		{
			Name: "HalfMarkedIsNeverAdopted", Section: "2.1", Needs: "Lab.Squat", run: halfMarkedIsNeverAdopted,
			applies: when(func(p providers.Profile) bool { return p.GCMark != providers.MarkWindow },
				"an unmarked instance may belong to the proxy"),
			Breaks: "a foreign instance is adopted, then deleted with the proxy",
		},
		{
			Name: "InstallationsLeaveEachOtherAlone", Section: "2.4", Needs: "Lab.Neighbour", run: leaveEachOtherAlone,
			Breaks:  "one installation's GC deletes the other's instances",
			Reports: []string{"scrapoxy/scrapoxy#167"},
		},
	}
}

// halfMarkedIsNeverAdopted omits one mark at a time. Neither the name nor a partial set of marks
// proves ownership.
func halfMarkedIsNeverAdopted(f *fixture) {
	for _, missing := range []string{providers.MarkUID, providers.MarkInstallation, providers.MarkManaged} {
		req := f.request()
		f.suite.Lab.Squat(f.hostT, f.p, req, missing)
		ctx, cancel := f.callContext()
		_, err := f.p.Create(ctx, req)
		cancel()
		require.ErrorIs(f, err, providers.ErrPermanent, "an instance without %s must not be adopted", missing)
		var foreign *providers.ForeignError
		require.ErrorAs(f, err, &foreign, "the workflow needs a *ForeignError to set the status reason")
		require.Equal(f, providers.Holder{UID: req.UID, Installation: req.Installation}, foreign.Wanted)
		switch missing {
		case providers.MarkUID:
			require.Empty(f, foreign.Found.UID, "the missing mark must be empty")
		case providers.MarkInstallation:
			require.Empty(f, foreign.Found.Installation, "the missing mark must be empty")
		}
		require.ErrorContains(f, err, req.UID, "the error must name the requesting UID")
	}
}

// leaveEachOtherAlone runs two installations on one backend. One deletes everything it lists.
func leaveEachOtherAlone(f *fixture) {
	const otherInstallation = "elsewhere"
	neighbour := f.suite.Lab.Neighbour(f.hostT, f.p, otherInstallation)
	req, id := f.createNew()
	foreign := f.request()
	foreign.Installation = otherInstallation
	ctx, cancel := f.callContext()
	defer cancel()
	other, err := neighbour.Create(ctx, foreign)
	require.NoError(f, err)
	f.Cleanup(func() { f.deleteUnlisted(other) })
	f.waitListedOnce(req.UID)
	for _, i := range f.list() {
		require.NotEqual(f, other, i.ID, "the instance of another installation is listed")
	}
	var all []providers.Instance
	f.eventually(f.suite.RunningWithin, "the other installation lists its instance", func() bool {
		all, err = neighbour.ListByTag(ctx)
		require.NoError(f, err)
		return len(all) > 0
	})
	for _, i := range all {
		require.NotEqual(f, id, i.ID, "the other installation must not list this instance")
		require.Equal(f, otherInstallation, i.Installation)
		require.NoError(f, neighbour.Delete(ctx, i.ID))
	}
	require.False(f, f.get(id).Deleting)
}

// requireForeignError checks that err is a Permanent *providers.ForeignError whose text and
// fields identify both the current owner and the requester.
func (f *fixture) requireForeignError(err error, found providers.Holder, wanted providers.CreateRequest) {
	f.Helper()
	require.ErrorIs(f, err, providers.ErrPermanent)
	for _, want := range []string{found.UID, found.Installation, wanted.UID, wanted.Installation} {
		require.ErrorContains(f, err, want, "the error must name both owners")
	}
	var foreign *providers.ForeignError
	require.ErrorAs(f, err, &foreign, "the workflow needs a *ForeignError to set the status reason")
	require.Equal(f, found, foreign.Found, "current owner")
	require.Equal(f, providers.Holder{UID: wanted.UID, Installation: wanted.Installation}, foreign.Wanted)
}
