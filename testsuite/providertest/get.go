package providertest

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func getRows() []Row {
	return []Row{
		{
			Name: "RunningHasAnAddress", Section: "2.2", run: runningHasAnAddress,
			Breaks: "status and discovery publish an invalid address",
		},
		{
			Name: "BecomesRunning", Section: "4.1", run: becomesRunning,
			Breaks: "the workflow waits forever",
		},
		{
			Name: "FreshIsNeverStopped", Section: "2.2", run: freshIsNeverStopped,
			Breaks: "the workflow replaces Stopped instances, so it deletes every new one",
		},
		{
			Name: "GetShowsADyingInstance", Section: "2.2", run: getShowsADyingInstance,
			Breaks: "the workflow creates a replacement while the name is still taken",
		},
		{
			Name: "MissingIsNotFound", Section: "2.2", run: missingIsNotFound,
			Breaks: "deletion waits for NotFound and never completes",
		},
		{
			Name: "UnreachableIsNeverNotFound", Section: "2.2", Needs: "Lab.Break", run: unreachableIsNeverNotFound,
			Breaks: "an outage makes the workflow duplicate or abandon an instance",
		},
		{
			Name: "MalformedIDIsPermanent", Section: "2.2", run: malformedIDIsPermanent,
			Breaks: "the workflow retries forever, or a lenient parser deletes another instance",
		},
	}
}

func runningHasAnAddress(f *fixture) {
	req, id := f.createNew()
	observe := func(found providers.Instance) { require.NoError(f, checkAddress(found)) }
	f.waitRunning(id, observe)
	observe(f.waitListedOnce(req.UID))
}

// twoPolls is the limit for immediate readiness: two workflow polls of 10 s.
const twoPolls = 20 * time.Second

func becomesRunning(f *fixture) {
	_, id := f.createNew()
	// Count poll intervals, not elapsed time, so that a busy machine cannot fail the row.
	var waited time.Duration
	f.waitRunning(id, func(found providers.Instance) {
		if found.State != providers.StateRunning {
			waited += f.suite.Poll
		}
	})
	if f.profile.Readiness == providers.ReadinessImmediate {
		require.Less(f, waited, twoPolls, "the profile promises immediate readiness")
	}
}

func freshIsNeverStopped(f *fixture) {
	fresh := []providers.State{providers.StateProvisioning, providers.StateRunning}
	observe := func(found providers.Instance) {
		require.Contains(f, fresh, found.State, "state of a new instance: %s", found.Reason)
		require.False(f, found.Deleting, "a new instance must not be Deleting")
	}
	for _, req := range f.requests(3) {
		f.waitRunning(f.create(req), observe)
	}
}

func getShowsADyingInstance(f *fixture) {
	req, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.delete(id)
	f.waitGone(id, func(found providers.Instance) {
		require.Equal(f, id, found.ID)
		require.Equal(f, req.UID, found.UID)
	})
	require.Empty(f, f.listByUID(req.UID), "Get returned NotFound for an instance that is still listed")
	_, err := f.tryGet(f.p, id)
	require.ErrorIs(f, err, providers.ErrNotFound, "the instance reappeared after NotFound")
}

// missingIDs returns well-formed IDs of instances that do not exist.
func (f *fixture) missingIDs() []string {
	req, id := f.createNew()
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	ids := []string{id}
	if f.profile.PrimaryKey == providers.KeyName {
		ids = append(ids, strings.TrimSuffix(id, req.Name)+f.request().Name)
	}
	return ids
}

func missingIsNotFound(f *fixture) {
	for _, id := range f.missingIDs() {
		_, err := f.tryGet(f.p, id)
		require.ErrorIs(f, err, providers.ErrNotFound)
	}
}

func unreachableIsNeverNotFound(f *fixture) {
	req, id := f.createNew()
	missing := f.missingIDs()
	heal := f.suite.Lab.Break(f.hostT, f.p)
	healed := false
	defer func() {
		if !healed {
			heal()
		}
	}()
	for _, target := range append(missing, id) {
		for _, c := range f.calls(req, target) {
			err := c.run(f.Context())
			if err == nil && c.op == providers.OpList && f.profile.ListPartial == providers.ListOmitUnreachable {
				continue
			}
			require.Error(f, err, "%s during an outage", c.op)
			require.NotErrorIs(f, err, providers.ErrNotFound, "%s during an outage", c.op)
		}
	}
	heal()
	healed = true
	require.Equal(f, req.UID, f.get(id).UID, "the instance must survive the fault")
}

func malformedIDIsPermanent(f *fixture) {
	req, id := f.createNew()
	malformed := []string{
		"", "/", "//", "x", "x/", "/x", "../x", "a/../b", "a/b/c/d/e/f",
		"a b/c", "a/b\nc", "a/b\x00", "\xff/\xfe", "%2e%2e/x",
		"https://example.com/x", strings.Repeat("a", 2*maxIDLength) + "/" + strings.Repeat("b", 2*maxIDLength),
		// Near misses of an existing ID.
		id + "\n", id + " ", id + "/", id + "/x", "/" + id, " " + id, "x/" + id,
		strings.Replace(id, "/", "//", 1), strings.Replace(id, "/", "/../", 1), id + strings.Repeat("a", maxIDLength),
	}
	for _, badID := range malformed {
		for _, c := range f.calls(req, badID) {
			if slices.Contains([]string{providers.OpGet, providers.OpDelete}, c.op) {
				require.ErrorIs(f, c.run(f.Context()), providers.ErrPermanent, "%s of the malformed ID %q", c.op, badID)
			}
		}
	}
	require.False(f, f.get(id).Deleting, "a malformed ID deleted an instance")
}
