//go:build tools

package runbooks_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const installPage = "docs/runbooks/install.md"

func TestInstall_CreatesAndRemovesFleet(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	s.install()
	s.verifyInstall()
	s.uninstall()
}

// install runs the steps that start the first worker.
func (s *session) install() {
	s.T.Helper()
	out := s.mustRun(s.block(productionPage, "workflow count", "7233"))
	require.Contains(s.T, out, "Total: 0", "the namespace is empty")
	s.mustRun(s.block(productionPage, "--retention 7d"))
	described := s.mustRun("bin/temporal operator namespace describe --namespace default --output json")
	require.Contains(s.T, described, `"workflowExecutionRetentionTtl": "604800s"`)
	s.mustRun(s.block(productionPage, "token create"))
	s.mustRun(s.block(productionPage, "installation: production", "8081", "8444", "9465"))
	s.mustRun(s.block(productionPage, "> keys/2026-11", "8233"))
	s.mustRun(s.block(productionPage, "egressfleet-worker --config worker.yaml"))
}

// verifyInstall runs the verification block and checks the output of each command.
func (s *session) verifyInstall() {
	s.T.Helper()
	out := strings.Split(s.mustRun(s.block(productionPage, "/v1/providers", "3140", "8081")), "\n")
	require.Greater(s.T, len(out), 4, out)
	var loaded v1.ProviderList
	require.NoError(s.T, json.Unmarshal([]byte(out[0]), &loaded), out[0])
	require.Equal(s.T, "Loaded", string(loaded.Configuration.State))
	require.Len(s.T, loaded.Items, 1)
	require.Equal(s.T, "local", loaded.Items[0].Name)
	var first v1.Proxy
	require.NoError(s.T, json.Unmarshal([]byte(out[1]), &first), out[1])
	require.Equal(s.T, v1.PhaseRunning, first.Status.Phase)
	require.Equal(s.T, "http://"+first.Status.IP+":"+s.port("3140"), out[2], "discovery lists the proxy")
	require.Regexp(s.T, `(?m)^next run: +in `, strings.Join(out[3:], "\n"))
	require.Equal(s.T, "401", out[len(out)-1])
	require.Len(s.T, s.instances(), 1)

	decoded := s.mustRun("temporal workflow query --workflow-id proxy/default/first --type status " +
		"--codec-endpoint http://127.0.0.1:" + s.port("8081") + `/codec --codec-auth "Bearer $CODEC_TOKEN"`)
	require.Contains(s.T, decoded, `"phase":"Running"`)
	require.Contains(s.T, s.mustRun("EGRESSFLEET_API_TOKEN=$TOKEN egressfleet status --config worker.yaml"), "All is well")
	s.replayExport()
}

// replayExport replays the histories of the encrypting fleet as a CI job would, which cannot reach Temporal.
func (s *session) replayExport() {
	s.T.Helper()
	s.mustRun(s.block(upgradePage, "mkdir -p histories"))
	replay := "TEMPORAL_ADDRESS=127.0.0.1:1 " + strings.TrimSpace(s.block(upgradePage, "--histories"))
	out, _ := s.tryRun(replay + " || echo exit $?")
	require.Contains(s.T, out, `was not checked: the payload is encrypted with key "2026-11"`)
	require.Contains(s.T, out, "exit 2")
	require.Regexp(s.T, `every exported run replays: .*1 Installation, .*1 Proxy`, s.mustRun(replay+" --codec-keys keys"))
}

// uninstall drains the fleet and stops the most recently started worker.
func (s *session) uninstall() {
	s.T.Helper()
	out := s.mustRun(s.block(installPage, "drain --all"))
	require.True(s.T, strings.HasSuffix(out, "nothing is left"), out)
	require.Empty(s.T, s.instances())
	s.mustRun("kill $!; wait $!")
}

// instances returns the PIDs recorded in the local provider's "alive" files.
func (s *session) instances() (pids []int) {
	s.T.Helper()
	files, err := filepath.Glob(s.Path("instances/*/*/*/alive"))
	require.NoError(s.T, err)
	for _, file := range files {
		text, _ := os.ReadFile(file) // the instance may just have been deleted
		for line := range strings.Lines(string(text)) {
			number, _ := strings.CutPrefix(line, "pid ")
			if pid, err := strconv.Atoi(strings.TrimSpace(number)); err == nil && !slices.Contains(pids, pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
