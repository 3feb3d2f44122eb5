//go:build tools

package run

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverload_IsToldDuringTheCrawl(t *testing.T) {
	t.Parallel()
	const host = "crowded.invalid"
	const warning = "warning: requests to " + host + " time out while they wait for their turn"
	const workers = `for i in $(seq 12); do while :; do curl --silent --max-time 4 "$0"; done & done; wait`
	s := startSites(t, host)
	r := s.newFolder().start("--", "sh", "-c", workers, s.urls(host, 1)[1])
	r.awaitOutput(warning)
	require.NoError(t, syscall.Kill(r.pid, syscall.SIGTERM))
	summary := r.awaitExit(128 + int(syscall.SIGTERM))
	require.Contains(t, "warning: "+strings.Join(summary.Warnings, "\nwarning: "), warning)
	require.Equal(t, 1, strings.Count(r.Log.String(), warning))
}
