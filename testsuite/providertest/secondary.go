package providertest

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func secondaryRows() []Row {
	orphans := when(hasSecondary, "there are no secondary resources")
	return []Row{
		{
			Name: "HalfMadeIsCollected", Section: "2.3", Needs: "Lab.HalfWay Lab.Leftovers Inventory", run: halfMadeIsCollected,
			applies: when(func(p providers.Profile) bool { return p.GCMark != providers.MarkWindow || hasSecondary(p) },
				"a crash in the mark window leaves an unlisted instance"),
			Breaks: "a proxy deleted before its create succeeded leaks its disk",
			Reports: []string{
				"gardener/machine-controller-manager#850", "gardener/machine-controller-manager#936",
				"gardener/machine-controller-manager#298",
			},
		},
		{
			Name: "OrphansAreListed", Section: "2.4", Needs: "Lab.Orphan", run: orphansAreListed, applies: orphans,
			Breaks:  "a volume without an instance is never listed, so it is never collected",
			Reports: []string{"gardener/machine-controller-manager#850"},
		},
		{
			Name: "OrphansAreTaken", Section: "2.4", Needs: "Lab.Orphan", run: orphansAreTaken, applies: orphans,
			Breaks: "GC tries to delete the same leftover in every round",
		},
		{
			Name: "OrphansBlockNoCreate", Section: "2.1", Needs: "Lab.Orphan", run: orphansBlockNoCreate, applies: orphans,
			Breaks:  "the previous instance's volume blocks a replacement of the same name",
			Reports: []string{"vagrant-libvirt/vagrant-libvirt#447", "UPC/ravada#39"},
		},
	}
}

// resourcesOf returns the backend resources that belong to uid.
func (f *fixture) resourcesOf(uid string) []string {
	f.Helper()
	require.NotNil(f, f.suite.Lab.Leftovers, "secondary resources require Suite.Lab.Leftovers")
	return f.suite.Lab.Leftovers(f.hostT, f.p, uid)
}

func hasSecondary(p providers.Profile) bool { return p.SecondaryResources != providers.SecondaryNone }

// halfMadeIsCollected deletes the inventory's entries, as GC does, until no resource remains.
func halfMadeIsCollected(f *fixture) {
	req := f.request()
	f.interruptCreate(req)
	f.eventually(f.suite.GoneWithin, "the resources of an interrupted create are listed and deleted", func() bool {
		for _, id := range f.inventoryIDs(req.UID) {
			f.delete(id)
			f.waitGone(id, ignoreInstance)
		}
		return len(f.resourcesOf(req.UID)) == 0
	})
	require.Empty(f, f.listByUID(req.UID))
}

// inventoryIDs returns the IDs of the instances and leftovers of uid.
func (f *fixture) inventoryIDs(uid string) (ids []string) {
	f.Helper()
	inventory := f.inventory()
	for _, i := range inventory.Instances {
		if i.UID == uid {
			ids = append(ids, i.ID)
		}
	}
	for _, leftover := range inventory.Leftovers {
		if leftover.UID == uid {
			require.NotEmpty(f, leftover.Kind, "kind of the leftover %s", leftover.ID)
			require.Equal(f, f.suite.Installation, leftover.Installation, "installation of the leftover %s", leftover.ID)
			ids = append(ids, leftover.ID)
		}
	}
	return ids
}

func (f *fixture) inventory() providers.Inventory {
	f.Helper()
	inventorier, ok := providers.As[providers.Inventorier](f.p)
	require.True(f, ok, "a provider with secondary resources must be an Inventorier")
	ctx, cancel := f.callContext()
	defer cancel()
	inventory, err := inventorier.Inventory(ctx)
	require.NoError(f, err)
	return inventory
}

// plantOrphan adds a secondary resource without an instance and returns its inventory entry.
func (f *fixture) plantOrphan() (providers.CreateRequest, providers.Leftover) {
	f.Helper()
	req := f.request()
	known := f.inventory().Leftovers
	f.suite.Lab.Orphan(f.hostT, f.p, req)
	require.NotEmpty(f, f.resourcesOf(req.UID), "Suite.Lab.Leftovers must report the resource from Suite.Lab.Orphan")
	var found []providers.Leftover
	f.eventually(f.suite.RunningWithin, "the inventory lists the orphan", func() bool {
		found = slices.DeleteFunc(f.inventory().Leftovers, func(l providers.Leftover) bool {
			return slices.Contains(known, l) || l.UID != "" && l.UID != req.UID
		})
		return len(found) > 0
	})
	return req, found[0]
}

func orphansAreListed(f *fixture) {
	req, found := f.plantOrphan()
	require.NotEmpty(f, found.ID)
	require.NotEmpty(f, found.Kind, "kind of %s", found.ID)
	require.Equal(f, f.suite.Installation, found.Installation, "installation of %s", found.ID)
	require.Empty(f, f.listByUID(req.UID), "a leftover must not be listed as an instance")
	id := f.create(f.request())
	for _, l := range f.inventory().Leftovers {
		require.NotEqual(f, id, l.ID, "resources of a live instance must not be leftovers")
	}
	f.delete(found.ID)
}

func orphansAreTaken(f *fixture) {
	req, found := f.plantOrphan()
	otherReq, id := f.createNew()
	f.delete(found.ID)
	f.eventually(f.suite.GoneWithin, "the deleted leftover is gone", func() bool {
		return len(f.resourcesOf(req.UID)) == 0
	})
	f.delete(found.ID)
	for _, l := range f.inventory().Leftovers {
		require.NotEqual(f, found.ID, l.ID, "a deleted leftover is still listed")
	}
	require.Equal(f, otherReq.UID, f.get(id).UID, "deleting a leftover must not affect instances")
}

// orphansBlockNoCreate creates an instance with the name of an existing leftover.
func orphansBlockNoCreate(f *fixture) {
	req, _ := f.plantOrphan()
	id := f.create(req)
	f.waitRunning(id, ignoreInstance)
	require.Equal(f, req.UID, f.waitListedOnce(req.UID).UID)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	require.Empty(f, f.resourcesOf(req.UID), "the earlier volume must be deleted too")
}
