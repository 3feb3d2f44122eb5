package providertest

import (
	"context"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// axesCreateRows covers the create-return and primary-key axes.
func axesCreateRows() []Row {
	allocated := when(func(p providers.Profile) bool { return p.PrimaryKey == providers.KeyAllocated },
		"the name is the key")
	return []Row{
		{
			Name: "SubmitReturnsBeforeRunning", Section: "4.2", run: submitReturnsBeforeRunning,
			applies: when(createSubmits, "Create blocks, or instances are ready immediately"),
			Breaks:  "each create holds an activity slot while the machine boots",
		},
		{
			Name: "AllocatedIDsAreDistinct", Section: "4.10", run: allocatedIDsAreDistinct, applies: allocated,
			Breaks:  "two proxies share one instance, and deleting either removes it",
			Reports: []string{"k8s-proxmox/cluster-api-provider-proxmox#94"},
		},
		{
			Name: "AllocatedIDHoldsTheName", Section: "4.10", run: allocatedIDHoldsTheName, applies: allocated,
			Breaks: "an ID at the backend cannot be traced to its proxy",
		},
		{
			Name: "ReusedKeyIsAnotherInstance", Section: "4.10", run: reusedKeyIsAnotherInstance, applies: allocated,
			Breaks: "a late delete removes the instance that has since reused the key",
		},
		{
			Name: "DyingIsNotAdopted", Section: "4.3", run: dyingIsNotAdopted,
			applies: when(func(p providers.Profile) bool { return !deleteWaits(p) }, "delete waits"),
			Breaks:  "a replacement adopts the instance that is being deleted",
			Reports: []string{"scrapoxy/scrapoxy#225"},
		},
		{
			Name: "LaggingReadIsWaitedFor", Section: "2.1", Needs: "Lab.Lag", run: laggingReadIsWaitedFor,
			Breaks: "the workflow sees NotFound twice and creates a duplicate",
			Reports: []string{
				"gardener/machine-controller-manager-provider-aws#54", "kubermatic/machine-controller#1704",
			},
		},
	}
}

// createSubmits reports whether Create is expected to return before the instance runs.
func createSubmits(p providers.Profile) bool {
	started := p.ProvisioningState == providers.ProvisioningCreateBlocks && p.IPSource == providers.IPAssignedAtCreate
	return p.CreateReturn == providers.CreateSubmit && p.Readiness == providers.ReadinessProvisioningWindow && !started
}

func submitReturnsBeforeRunning(f *fixture) {
	_, id := f.createNew()
	require.Equal(f, providers.StateProvisioning, f.get(id).State, "the profile says that Create only submits")
	f.waitRunning(id, ignoreInstance)
}

const concurrentAllocations = 20

func allocatedIDsAreDistinct(f *fixture) {
	reqs := f.requests(concurrentAllocations)
	ids, errs := f.createAll(reqs)
	distinct := map[string]bool{}
	for i, id := range ids {
		require.NoError(f, errs[i])
		distinct[id] = true
		require.Equal(f, reqs[i].UID, f.get(id).UID, "the ID must resolve to the requested instance")
	}
	require.Len(f, distinct, concurrentAllocations, "IDs must be unique")
}

func allocatedIDHoldsTheName(f *fixture) {
	req, id := f.createNew()
	location, key, _ := strings.Cut(id, "/")
	require.Contains(f, key, req.Name, "ID %s in %s must contain the name", id, location)
	require.NotEqual(f, req.Name, key, "the profile says that the backend allocates a key")
}

func reusedKeyIsAnotherInstance(f *fixture) {
	_, old := f.createNew()
	f.waitRunning(old, ignoreInstance)
	f.delete(old)
	f.waitGone(old, ignoreInstance)
	req, id := f.createNew()
	require.NotEqual(f, old, id, "a new instance must get a new ID")
	_, err := f.tryGet(f.p, old)
	require.ErrorIs(f, err, providers.ErrNotFound, "Get of an ID whose key may have been reused")
	f.delete(old)
	found := f.get(id)
	require.Equal(f, req.UID, found.UID)
	require.False(f, found.Deleting, "deleting an old ID removed the instance that reused its key")
}

func dyingIsNotAdopted(f *fixture) {
	req, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.delete(id)
	req.Attempt++
	ctx, cancel := f.callContext()
	defer cancel()
	again, err := f.p.Create(ctx, req)
	if err != nil {
		f.requireError(err, providers.OpCreate, providers.ErrTransient)
		f.waitGone(id, ignoreInstance)
		again = f.create(req)
	}
	f.waitRunning(again, func(found providers.Instance) {
		require.False(f, found.Deleting, "Create returned the instance that is being deleted")
	})
}

func laggingReadIsWaitedFor(f *fixture) {
	restore := f.suite.Lab.Lag(f.hostT, f.p)
	defer restore()
	req, id := f.createNew()
	require.Equal(f, req.UID, f.get(id).UID, "Get, right after Create")
	require.Equal(f, id, f.create(req))
	f.waitListedOnce(req.UID)
}

// interruptCreate runs a Create that Lab.HalfWay interrupts.
func (f *fixture) interruptCreate(req providers.CreateRequest) {
	f.Helper()
	heal := f.suite.Lab.HalfWay(f.hostT, f.p)
	defer heal()
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	require.False(f, f.createSucceeds(ctx, req), "Suite.Lab.HalfWay must make Create fail")
}

// createSucceeds reports whether Create succeeds. A panic counts as a worker crash.
func (f *fixture) createSucceeds(ctx context.Context, req providers.CreateRequest) (ok bool) {
	defer func() {
		if recover() != nil {
			ok = false
		}
	}()
	_, err := f.p.Create(ctx, req)
	require.NotErrorIs(f, err, providers.ErrNotFound)
	return err == nil
}
