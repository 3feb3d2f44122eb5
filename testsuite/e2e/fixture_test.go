package e2e

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) {
	// These tests mostly wait. Two at a time would come close to the default time limit of go test.
	_ = flag.Set("test.parallel", strconv.Itoa(runtime.GOMAXPROCS(0)+2))
	flag.Parse()
	if testing.Short() {
		fleettest.Skip(m, "slow: runs the real programs")
		return
	}
	fleettest.Main(m, "./testsuite/gcefake/gcefaked")
}

// listProviders returns an empty list if the request fails.
func listProviders(f *fleettest.Env) (list v1.ProviderList) {
	f.GetJSON("/v1/providers", &list)
	return list
}

// deleteAll deletes every proxy and expects nothing to be left.
func deleteAll(f *fleettest.Env) {
	f.T.Helper()
	for _, p := range f.List() {
		f.Delete(p.Metadata.Name)
	}
	for _, p := range f.List() {
		f.WaitGone(p.Metadata.Name)
	}
	f.WaitListed(0)
	require.Empty(f.T, f.Instances())
	require.Empty(f.T, f.InstanceFiles())
}

// workflowCLI runs `temporal workflow`.
func workflowCLI(f *fleettest.Env, args ...string) {
	f.T.Helper()
	f.Run("temporal", append([]string{"workflow"}, args...)...)
}
