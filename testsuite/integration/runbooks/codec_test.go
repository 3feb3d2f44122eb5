//go:build tools

package runbooks_test

import (
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// proxyCount is the size of the fleet after the credential rotations.
const proxyCount = 5

var keyName = regexp.MustCompile(`2026-1[0-9]`)

// keysByWorkflow runs the runbook's listing of the key IDs that each workflow uses.
func (f *fixture) keysByWorkflow() map[string][]string {
	f.T.Helper()
	found := map[string][]string{}
	for line := range strings.Lines(f.runCodecBlock("encryption-key-id")) {
		if id, _, ok := strings.Cut(line, " "); ok && strings.Contains(id, "/") {
			found[id] = keyName.FindAllString(line[len(id):], -1)
		}
	}
	return found
}

// runCodecBlock runs the runbook's setup block and then the block containing substr.
func (f *fixture) runCodecBlock(substr string) string {
	f.T.Helper()
	setup := fleettest.ShellBlock(f.T, codecKeysPage, "CODEC=(")
	return f.Shell("unset EGRESSFLEET_CODEC_KEYS\n" + setup + fleettest.ShellBlock(f.T, codecKeysPage, substr))
}

func (f *fixture) rotateCodecKeys() {
	// Another application shares the namespace.
	f.Shell(`temporal schedule create --schedule-id invoices --cron '0 2 * * *' --type Invoice --task-queue billing
		temporal workflow start --workflow-id proxy/default/theirs --type Proxy --task-queue billing`)
	old := f.keysByWorkflow()
	require.Equal(f.T, []string{"2026-11"}, old["proxy/default/pod"])
	f.runCodecBlock("> $K/keys/2026-12")
	// The runbook waits ten seconds for the worker to load the key.
	fleettest.Eventually(f.T, func() bool {
		f.Shell("bin/egressfleet hold pod; bin/egressfleet resume pod")
		return strings.Contains(strings.Join(f.keysByWorkflow()["proxy/default/pod"], " "), "2026-12")
	}, "the worker uses the new key")
	f.Shell("bin/egressfleet hold google")
	f.runCodecBlock(`--input '{"renew": true}'`)
	fleettest.Eventually(f.T, func() bool {
		rotated := 0
		for id, keys := range f.keysByWorkflow() {
			if strings.HasPrefix(id, "proxy/") && strings.Join(keys, " ") == "2026-12" {
				rotated++
			}
		}
		return rotated == proxyCount
	}, "every proxy uses only the new key")
	require.Contains(f.T, f.Shell("bin/egressfleet get google -o yaml"), "type: Held", "the step keeps a hold")
	f.Shell("bin/egressfleet resume google")

	require.NotContains(f.T, f.Shell("temporal workflow show --workflow-id proxy/default/theirs"), "Signaled")

	f.runCodecBlock("schedule delete")
	f.Shell("temporal schedule describe --schedule-id invoices")
	for _, s := range []schedules.Schedule{
		schedules.OrphanGC(), schedules.DriftSweep(), schedules.ProviderCheck(), schedules.HealthRound(),
		schedules.OpenProxyCheck(),
	} {
		require.Contains(f.T, fleettest.ShellBlock(f.T, codecKeysPage, "schedule delete"), " "+s.ID)
	}
	f.Worker.Kill()
	f.StartWorker()
	status := f.Shell("bin/egressfleet gc status")
	require.Contains(f.T, strings.ToLower(status), "next")

	f.runCodecBlock("2026-11.retired")
	f.Worker.Kill()
	f.StartWorker()
	for _, name := range []string{"google", "google-2", "google-3", "pod", "pod-2"} {
		f.waitPhase(name, "Running")
	}
	f.Shell("bin/egressfleet drain --all --yes")
	require.Empty(f.T, f.gate.cloud.Instances())
	require.NotContains(f.T, f.Worker.Log.String(), "which this process does not have")
}
