package providertest

import (
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// axesStateRows covers the ip-source and provisioning-state axes.
func axesStateRows() []Row {
	return []Row{
		{
			Name: "NoAddressYetIsProvisioning", Section: "4.4", Needs: "Lab.Silence", run: noAddressYetIsProvisioning,
			applies: when(func(p providers.Profile) bool { return p.IPSource == providers.IPDiscovered },
				"the address is assigned at create"),
			Breaks: "a slow guest is treated as failed, or published without an address",
			Reports: []string{
				"dmacvicar/terraform-provider-libvirt#1047", "dmacvicar/terraform-provider-libvirt#1091",
			},
		},
		{
			Name: "StoppedAfterwardsIsStopped", Section: "4.11", Needs: "Lab.PowerOff", run: stoppedAfterwardsIsStopped,
			Breaks: "the workflow waits forever for a stopped instance instead of replacing it",
		},
		{
			Name: "UnknownStateIsStopped", Section: "2.2", Needs: "Lab.Odd", run: unknownStateIsStopped,
			Breaks:  "a state added by a newer backend stops reconciliation",
			Reports: []string{"scrapoxy/scrapoxy#14"},
		},
	}
}

const pollsWithoutAddress = 10

func noAddressYetIsProvisioning(f *fixture) {
	restore := f.suite.Lab.Silence(f.hostT, f.p)
	defer restore()
	req, id := f.createNew()
	for range pollsWithoutAddress {
		found := f.get(id)
		require.Equal(f, providers.StateProvisioning, found.State, "there is no address yet")
		require.Empty(f, found.IP)
	}
	require.Equal(f, providers.StateProvisioning, f.waitListedOnce(req.UID).State, "in the list")
	restore()
	f.waitRunning(id, ignoreInstance)
}

// stoppedStates returns the states from which an instance does not recover by itself.
func stoppedStates() []providers.State {
	return []providers.State{providers.StateStopped, providers.StateTerminated}
}

func stoppedAfterwardsIsStopped(f *fixture) {
	_, id := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.suite.Lab.PowerOff(f.hostT, f.p, id)
	var found providers.Instance
	f.eventually(f.suite.RunningWithin, "the instance leaves Running", func() bool {
		found = f.get(id)
		return found.State != providers.StateRunning
	})
	require.Contains(f, stoppedStates(), found.State, "state after power-off")
}

func unknownStateIsStopped(f *fixture) {
	req, id := f.createNew()
	otherReq, otherID := f.createNew()
	f.waitRunning(id, ignoreInstance)
	f.waitRunning(otherID, ignoreInstance)
	f.suite.Lab.Odd(f.hostT, f.p, id)
	require.Contains(f, stoppedStates(), f.get(id).State, "Get with an unknown backend state")
	require.Contains(f, stoppedStates(), f.waitListedOnce(req.UID).State, "ListByTag with an unknown backend state")
	require.Equal(f, providers.StateRunning, f.get(otherID).State, "other instances must be unaffected")
	require.Equal(f, otherID, f.waitListedOnce(otherReq.UID).ID)
}
