//go:build tools

package clouds

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

// powerOffGuests does to every VM what its power-off timer would.
func powerOffGuests(account cloud) {
	switch fake := account.(type) {
	case gce:
		for _, vm := range fake.Instances() {
			place := gcefake.Place{Project: gcefake.CapturedProject, Zone: path.Base(vm.GetZone()), Name: vm.GetName()}
			fake.Instance(place).PowerOff()
		}
	case *ec2fake.Server:
		for _, vm := range fake.Instances() {
			fake.PowerOff(vm.ID)
		}
	}
}

func TestPowerOff_UpAnnouncesItAndRunRecoversFromIt(t *testing.T) {
	t.Parallel()
	for provider, afterRun := range map[string]string{
		"aws": "no instance is left",
		"gcp": "it keeps its instances", // the stopped VMs were still there
	} {
		t.Run(provider, func(t *testing.T) {
			t.Parallel()
			f := newFolderFixture(t, provider)
			account := newAccounts[provider](f)
			initial := account.Resources()

			up := f.StartFleet("up")
			f.waitServing(nil)
			up.Interrupt()
			require.Contains(t, up.Log.String(), "each instance powers itself off 24 to 48 hours after its last request")

			powerOffGuests(account)
			out := f.Run("egressfleet", "run", "--no-proxy", "", "--", "curl", "-fsS", f.site.URL)
			require.Contains(t, out, afterRun)

			f.Run("egressfleet", "down", "--yes")
			require.ElementsMatch(t, initial, account.Resources())
		})
	}
}
