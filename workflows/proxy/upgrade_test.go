package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/providers"
)

func TestUpgrade_OlderRunHonoursNewFields(t *testing.T) {
	f := newFixture(t)
	f.useVersion(versionFirst)
	f.at(time.Minute, func() {
		f.spec.DrainTimeout, f.spec.AuthRef = "5m", f.writeSecret("login", "ann:plum")
		f.applySpec()
	})
	f.at(time.Hour, f.forceDelete)
	next := f.runUntilContinued()
	f.expectDrainUntil(5 * time.Minute)
	f.at(time.Hour, f.forceDelete)
	f.runAdopted(next)
	require.Equal(t, []string{"", "plum"}, f.passwords())
}

// A worker of an older release wrote no marker, and ignored the fields.
func TestUpgrade_ReplaysOlderWorker(t *testing.T) {
	f := newDrainFixture(t)
	f.spec.AuthRef = f.writeSecret("login", "ann:plum")
	f.useVersion(versionFirst)
	f.OnGetVersion("upgrade-1", workflow.DefaultVersion, workflow.Version(markerUpgrade)).Return(workflow.DefaultVersion)
	f.at(time.Minute, f.applySpec)
	f.at(2*time.Minute, f.replace)
	f.mustReach(3*time.Minute, func() {
		require.Equal(t, 1, f.backend.Calls(providers.OpDelete))
		require.Equal(t, []string{"", ""}, f.passwords())
		f.applySpec()
	})
	f.at(time.Hour, f.forceDelete)
	require.Equal(t, f.spec, f.runUntilContinued().State.Spec, "a later apply still takes effect")
}
