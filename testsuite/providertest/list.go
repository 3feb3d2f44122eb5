package providertest

import (
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func listRows() []Row {
	return []Row{
		{
			Name: "ListHoldsWhatWasCreated", Section: "2.4", run: listHoldsWhatWasCreated,
			Breaks: "GC cannot collect an unlisted instance",
		},
		{
			Name: "ListHoldsOnlyItsInstallation", Section: "2.4", run: listHoldsOnlyItsInstallation,
			Breaks: "orphan GC deletes the instances of another installation",
		},
		{
			Name: "ListLeavesOutWhatIsNotMarked", Section: "2.4", Needs: "Lab.Plant", run: listLeavesOutWhatIsNotMarked,
			Breaks: "orphan GC deletes an instance that the fleet does not own",
		},
		{
			Name: "ListedIDsAreTaken", Section: "2.4", run: listedIDsAreTaken,
			Breaks: "GC cannot delete an instance by its listed ID",
		},
		{
			Name: "DeletedLeavesTheList", Section: "2.4", run: deletedLeavesTheList,
			Breaks: "orphan GC deletes the same instance in every round",
		},
		{
			Name: "WithoutUIDIsListed", Section: "2.4", Needs: "Lab.Squat", run: withoutUIDIsListed,
			Breaks: "an instance left partly marked by a crash goes unnoticed, or is deleted under an invented UID",
		},
		{
			Name: "ListShowsStateAndAddress", Section: "2.4", Needs: "ListsState", run: listShowsStateAndAddress,
			Breaks: "the drift sweep has to Get every instance",
		},
		{
			Name: "ListAgreesOnTypeAndPlace", Section: "2.4", run: listAgreesOnTypeAndPlace,
			Breaks: "the drift sweep keeps correcting a proxy's type or region, and discovery's filters lose the proxy",
		},
		{
			Name: "InventoryAgreesWithTheList", Section: "2.4", Needs: "Inventory", run: inventoryAgrees,
			Breaks: "GC and the drift sweep see different instances",
		},
		{
			Name: "SkippedEntryIsNotAbsent", Section: "2.4", Needs: "Lab.DeleteBetweenPages", run: skippedEntryIsNotAbsent,
			Breaks: "a deletion completes while its instance still runs",
		},
	}
}

func listHoldsWhatWasCreated(f *fixture) {
	for _, req := range f.requests(3) {
		id := f.create(req)
		found := f.waitListedOnce(req.UID)
		require.Equal(f, id, found.ID)
		require.False(f, found.CreatedAt.IsZero())
	}
}

func listHoldsOnlyItsInstallation(f *fixture) {
	f.createNew()
	foreign := f.request()
	foreign.Installation = "elsewhere"
	ctx, cancel := f.callContext()
	defer cancel()
	id, err := f.p.Create(ctx, foreign)
	if err != nil {
		require.ErrorIs(f, err, providers.ErrPermanent, "rejecting another installation must be Permanent")
	} else {
		f.Cleanup(func() { f.deleteUnlisted(id) })
	}
	for _, found := range f.list() {
		require.Equal(f, f.suite.Installation, found.Installation, "installation of %s", found.ID)
	}
}

// deleteUnlisted removes an instance that cleanUp cannot find in the list.
func (f *fixture) deleteUnlisted(id string) {
	ctx, cancel := f.cleanupContext()
	defer cancel()
	if err := f.p.Delete(ctx, id); err != nil {
		assert.Fail(f, "cleanup failed", "%v", err)
	}
}

func listLeavesOutWhatIsNotMarked(f *fixture) {
	req, _ := f.createNew()
	planted := f.suite.Lab.Plant(f.hostT, f.p)
	require.NotEmpty(f, planted, "Suite.Lab.Plant must return the IDs")
	f.waitListedOnce(req.UID)
	for _, found := range f.list() {
		require.NotContains(f, planted, found.ID)
	}
}

func listedIDsAreTaken(f *fixture) {
	reqs := f.requests(3)
	for _, req := range reqs {
		f.create(req)
	}
	for _, req := range reqs {
		listed := f.waitListedOnce(req.UID)
		require.Equal(f, req.UID, f.get(listed.ID).UID)
		f.delete(listed.ID)
		f.waitGone(listed.ID, ignoreInstance)
	}
}

func deletedLeavesTheList(f *fixture) {
	req, id := f.createNew()
	f.waitListedOnce(req.UID)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	f.eventually(f.suite.GoneWithin, "the instance is unlisted", func() bool { return len(f.listByUID(req.UID)) == 0 })
}

func withoutUIDIsListed(f *fixture) {
	req := f.request()
	f.suite.Lab.Squat(f.hostT, f.p, req, providers.MarkUID)
	var found []providers.Instance
	f.eventually(f.suite.RunningWithin, "an instance without a UID is listed", func() bool {
		found = slices.DeleteFunc(f.list(), func(i providers.Instance) bool { return !strings.Contains(i.ID, req.Name) })
		return len(found) > 0
	})
	require.Len(f, found, 1)
	require.Empty(f, found[0].UID, "%s must have an empty UID", found[0].ID)
	require.Equal(f, f.suite.Installation, found[0].Installation, "installation of %s", found[0].ID)
}

func listShowsStateAndAddress(f *fixture) {
	req, id := f.createNew()
	running := f.waitRunning(id, ignoreInstance)
	var found providers.Instance
	f.eventually(f.suite.RunningWithin, "the list shows the instance as Running", func() bool {
		found = f.waitListedOnce(req.UID)
		return found.State == providers.StateRunning
	})
	require.Equal(f, running.IP, found.IP, "address of %s in the list", id)
}

func listAgreesOnTypeAndPlace(f *fixture) {
	req, id := f.createNew()
	running := f.waitRunning(id, ignoreInstance)
	found := f.waitListedOnce(req.UID)
	if found.MachineType != "" {
		require.Equal(f, running.MachineType, found.MachineType, "machine type of %s in the list", id)
	}
	if found.Region != "" || found.Zone != "" {
		require.Equal(f, running.Region, found.Region, "region of %s in the list", id)
		require.Equal(f, running.Zone, found.Zone, "zone of %s in the list", id)
	}
}

func inventoryAgrees(f *fixture) {
	inventorier, ok := providers.As[providers.Inventorier](f.p)
	require.True(f, ok, "Suite.Inventory is set, but the provider is not an Inventorier")
	req, id := f.createNew()
	f.waitListedOnce(req.UID)
	ctx, cancel := f.callContext()
	defer cancel()
	inventory, err := inventorier.Inventory(ctx)
	require.NoError(f, err)
	index := slices.IndexFunc(inventory.Instances, func(i providers.Instance) bool { return i.ID == id })
	require.GreaterOrEqual(f, index, 0, "the inventory must contain the instance")
	f.requireMarks(req, inventory.Instances[index], "Inventory")
	for _, found := range inventory.Instances {
		require.Equal(f, f.suite.Installation, found.Installation, "installation of %s", found.ID)
	}
}

// skippedEntryIsNotAbsent deletes the first entries during a listing, which moves later ones to
// numbered pages that were already read.
func skippedEntryIsNotAbsent(f *fixture) {
	const created, deleted = 7, 2
	var ids []string
	for _, req := range f.requests(created) {
		f.waitRunning(f.create(req), ignoreInstance)
		ids = append(ids, f.waitListedOnce(req.UID).ID)
	}
	defer f.suite.Lab.DeleteBetweenPages(f.hostT, f.p, ids[:deleted])()
	inventory, err := f.tryInventory()
	if err != nil {
		f.requireError(err, providers.OpList, providers.ErrTransient)
		return
	}
	for _, id := range ids[deleted:] {
		listed := slices.ContainsFunc(inventory.Instances, func(i providers.Instance) bool { return i.ID == id })
		omitted := slices.ContainsFunc(inventory.Omitted, func(prefix string) bool { return strings.HasPrefix(id, prefix) })
		require.True(f, listed || omitted, "%s exists, but is neither listed nor reported as omitted", id)
	}
}

// tryInventory lists the provider as the activities do.
func (f *fixture) tryInventory() (providers.Inventory, error) {
	ctx, cancel := f.callContext()
	defer cancel()
	if inventorier, ok := providers.As[providers.Inventorier](f.p); ok {
		return inventorier.Inventory(ctx)
	}
	list, err := f.p.ListByTag(ctx)
	return providers.Inventory{Instances: list}, err
}
