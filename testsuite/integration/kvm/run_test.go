//go:build integration && linux

package kvm

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
)

func TestRun_CrawlsThroughTheGuestsThatInitDescribes(t *testing.T) {
	f := newDoctorFixture(t, debian)
	f.Edit("fleet/pool.yaml", "replicas: 1", "replicas: 2")
	f.LiftLimits("fleet/egressfleet.yaml")
	script := `for page in 1 2 3 4; do echo "seen as $(curl -fsS "$0")"; done`
	// It has no timeout of its own, because a guest takes minutes to boot.
	out, err := f.TryRun("egressfleet", "run", "fleet", "--", "sh", "-c", script, "https://"+kvmlab.TargetIP+"/")
	t.Log(out)
	require.NoError(t, err)

	require.Contains(t, out, "0 of 2 exits ready, 2 running", "the guests boot side by side")
	seen := regexp.MustCompile(`(?m)^seen as {"ip":"([\d.]+)"}$`).FindAllStringSubmatch(out, -1)
	require.Len(t, seen, 4)
	require.NotEqual(t, seen[0][1], seen[1][1], "the connections take turns among the guests")
	for _, address := range seen {
		require.Contains(t, out, address[1]+"×", "the target has seen an address that is no exit")
	}
	require.NotContains(t, out, "CRITICAL")
	require.Contains(t, out, "deleted 2 instances")
	f.requireNoTestInstance()
}
