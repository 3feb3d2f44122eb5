package cloudfleet

import (
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// LimitAndPrice gives both providers a ceiling, and a price for each of two machine types.
func (f *Fleet) LimitAndPrice(maxInstances int) {
	f.Write("providers.yaml", strings.NewReplacer(
		"  type: gcp\n", fmt.Sprintf("  type: gcp\n  maxInstances: %d\n", maxInstances),
		"instance: 26.765, address: 3.65} # 1.00 a day",
		"machineTypes: {e2-small: 9, e2-standard-4: 99}, address: 1, trafficPerTB: 100}",
		"project: example-proj,", "project: example-proj, machineType: e2-small,",
	).Replace(f.Read("providers.yaml")))
}

// Peak returns the most VMs of the fleet that a cloud has had at any moment. The test VM of a doctor is not the
// fleet's.
func Peak(cloud *gcefake.Server) (most int) {
	n := 0
	for _, h := range cloud.History() {
		switch {
		case strings.HasSuffix(h.Labels[providers.MarkInstallation], "-doctor"):
		case h.Came:
			n++
		default:
			n--
		}
		most = max(most, n)
	}
	return most
}

// RequireCostOfVMs waits until "status" shows the cost of the VMs that the clouds have, at the prices of LimitAndPrice.
func (f *Fleet) RequireCostOfVMs() {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		vms := append(f.Primary.Instances(), f.Standby.Instances()...)
		cost := 0
		for _, vm := range vms {
			cost += map[string]int{"e2-small": 10, "e2-standard-4": 100}[path.Base(vm.GetMachineType())]
		}
		want := fmt.Sprintf("%d.00 USD a month for %d instances with their addresses", cost, len(vms))
		require.Equal(c, want, f.FleetStatus(c).MonthlyCost)
	}, fleettest.StatusTimeout, time.Second)
}
