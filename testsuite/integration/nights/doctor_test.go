//go:build tools

package nights

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
)

func TestDoctor_PassesDespiteEveryPassingFault(t *testing.T) {
	t.Parallel()
	for _, providerType := range slowcloud.Types() {
		t.Run(providerType, func(t *testing.T) {
			t.Parallel()
			profile := slowcloud.Profile{Seed: 1, Flaky: true, SoldOut: true, UnreachableZone: "europe-west1-b"}
			f := newFixture(t, providerType, profile, 2, 5)
			f.cloud.GoAway()
			doctor := f.start("doctor", "--create", "--keep", "--yes")
			f.await(doctor, func() bool { return atFirstVM(f) })
			f.cloud.GoAway()
			f.await(doctor, func() bool { return strings.Contains(doctor.Log.String(), "request without login (") })
			f.cloud.GoAway()
			assert.Zero(t, f.exitCode(doctor))
			assert.Equal(t, 1, f.cloud.Peak())
			assert.Zero(t, f.cloud.VMs())
		})
	}
}

func TestDoctor_KeepsAFailedVMThroughARun(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "hetzner", slowcloud.Profile{BadGuests: 1}, 1, 5)
	pool := f.Read("pool.yaml")
	f.Edit("pool.yaml", "      authRef:", "      deadlines: {firstHealthy: 5s}\n      authRef:")
	require.Equal(t, 1, f.exitCode(f.start("doctor", "--create", "--keep", "--yes")))
	f.Write("pool.yaml", pool)

	takeTurn(t)
	run := f.startCrawl()
	f.await(run, func() bool { return f.cloud.VMs() == 2 })
	status, _ := f.TryRun("egressfleet", "status")
	require.Contains(t, status, `"doctor --keep" has left`)
	require.Zero(t, f.exitCode(run))
	require.Regexp(t, `(?s)is kept until the next.*except for the test instance`, run.Log.String())
	require.Equal(t, 1, f.cloud.VMs())
	require.Zero(t, f.exitCode(f.start("down")))
	require.Zero(t, f.cloud.VMs())
}
