package providertest

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// axesMarkRows covers the gc-mark and created-at axes.
func axesMarkRows() []Row {
	return []Row{
		{
			Name: "UnmarkedIsNotListed", Section: "4.5", Needs: "Lab.HalfWay", run: unmarkedIsNotListed,
			applies: when(func(p providers.Profile) bool { return p.GCMark == providers.MarkWindow }, "create writes the marks"),
			Breaks:  "GC may delete unmarked instances that belong to others",
		},
		{
			Name: "HalfMadeIsTakenUp", Section: "2.1", Needs: "Lab.HalfWay", run: halfMadeIsTakenUp,
			Breaks: "after a crash during Create, every retry adds an instance, or none succeeds",
			Reports: []string{
				"kubernetes-sigs/cluster-api-provider-aws#5794", "paperclipinc/karpenter-provider-hetzner#53",
				"vagrant-libvirt/vagrant-libvirt#447",
			},
		},
		{
			Name: "WrittenCreatedAtSurvivesARestart", Section: "4.6", Needs: "Lab.Reopen", run: writtenCreatedAtSurvives,
			applies: when(func(p providers.Profile) bool { return p.CreatedAt == providers.CreatedAtWritten },
				"the backend records the creation time"),
			Breaks: "every restart makes old orphans look too young to collect",
		},
	}
}

func unmarkedIsNotListed(f *fixture) {
	req := f.request()
	f.interruptCreate(req)
	for _, found := range f.list() {
		require.NotContains(f, found.ID, req.Name, "an instance without marks is listed")
	}
	id := f.create(req)
	f.requireMarks(req, f.get(id), "Get, after the next Create")
	require.Equal(f, id, f.waitListedOnce(req.UID).ID)
}

func halfMadeIsTakenUp(f *fixture) {
	req := f.request()
	f.interruptCreate(req)
	id := f.create(req)
	f.requireMarks(req, f.get(id), "Get, after the next Create")
	require.Equal(f, id, f.waitListedOnce(req.UID).ID)
	f.waitRunning(id, ignoreInstance)
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	if f.suite.Lab.Leftovers != nil {
		require.Empty(f, f.resourcesOf(req.UID), "the interrupted create left resources behind")
	}
}

func writtenCreatedAtSurvives(f *fixture) {
	req, id := f.createNew()
	written := f.get(id).CreatedAt
	require.False(f, written.IsZero(), "the profile says that Create writes the time")
	f.p = f.suite.Lab.Reopen(f.hostT, f.p)
	require.Equal(f, id, f.create(req))
	for method, createdAt := range map[string]time.Time{
		"Get": f.waitRunning(id, ignoreInstance).CreatedAt, "ListByTag": f.waitListedOnce(req.UID).CreatedAt,
	} {
		require.True(f, written.Equal(createdAt), "%s returned %s, but %s before the restart", method, createdAt, written)
	}
}
