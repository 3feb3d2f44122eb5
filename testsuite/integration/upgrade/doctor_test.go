//go:build tools

package upgrade

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestUpgrade_LeavesAKeptTestVMUntilDown(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithKeptVMs, func(t *testing.T, from release) {
		var guestsWork atomic.Bool
		cloud := guest.HetznerWhere(t, hcloudfake.Options{}, func(guest.Machine) bool { return guestsWork.Load() })
		target := testsite.Start(t, testsite.Options{Answer: serveAddress}).Secure
		f := &fleettest.Supervised{Folder: fleettest.NewFolderOf(t, from.build(t),
			"--provider", "hetzner", "--health-target", target.Listener.Addr().String())}
		f.Trust(target)
		f.Edit("providers.yaml", "credentialsFile: CHANGE-ME",
			"endpoint: "+cloud.URL+"\n      credentialsFile: "+cloud.TokenFile)

		pool := f.Read("pool.yaml")
		f.Edit("pool.yaml", "      authRef:", "      deadlines: {firstHealthy: 5s}\n      authRef:")
		report := f.CLIFails("doctor", "--create", "--keep", "--yes")
		kept := cloud.Running()
		require.Len(t, kept, 1, report)
		f.Write("pool.yaml", pool)
		guestsWork.Store(true)

		f.InstallRelease(fleettest.Programs())
		require.Contains(t, f.RunWithoutPages("--", "true"), "is kept until the next")
		require.Equal(t, kept, cloud.Running())
		f.CLI("down")
		require.Empty(t, cloud.Resources())
	})
}

// serveAddress is a health target. It gives this machine an address that is reserved for documentation.
func serveAddress(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
	address := v.Exit()
	if address == "127.0.0.1" {
		address = "203.0.113.7"
	}
	_, _ = io.WriteString(w, address)
}
