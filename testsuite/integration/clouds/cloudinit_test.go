//go:build tools

package clouds

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestCloudInit_RefusedEditAndNewSecretsLoseNoRequest(t *testing.T) {
	t.Parallel()
	f := newFolderFixture(t, "digitalocean")
	newAccounts["digitalocean"](f)
	f.Edit("pool.yaml", "port: 3128", "port: 3128\n      drainTimeout: 5s") // the default would add two minutes
	f.StartFleet("up")
	members := f.waitServing(nil)
	defer f.sendRequests()()

	f.Edit("secrets/proxy/cloud-init", "#cloud-config\n", "#cloud-config\n# a \u2014 b\n")
	fleettest.Eventually(t, func() bool {
		out, _ := f.TryRun("egressfleet", "describe", "pool", "default")
		return strings.Contains(strings.Join(strings.Fields(out), " "), "line 2 has a character that is not ASCII")
	}, "the Pool does not name the line")

	// These are the steps in docs/providers/README.md that give a folder the current cloud-init.
	f.Run("egressfleet", "init", "fresh", "--provider", "digitalocean")
	require.NoError(t, os.Rename(f.Path("fresh/secrets/proxy"), f.Path("secrets/proxy-2")))
	require.NoError(t, os.RemoveAll(f.Path("fresh")))
	f.Write("pool.yaml", strings.ReplaceAll(f.Read("pool.yaml"), "{name: proxy,", "{name: proxy-2,"))
	f.await("apply", "-f", "pool.yaml")
	f.waitServing(members)
}
