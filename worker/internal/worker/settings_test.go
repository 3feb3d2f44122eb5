package worker_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
)

// The file is replaced as the kubelet does it for a ConfigMap: behind a link to its directory.
func TestMain_FollowsTheSettingsFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(text string) {
		version := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(version, "worker.yaml"), []byte(text), 0o600))
		require.NoError(t, os.Symlink(version, filepath.Join(dir, "next")))
		require.NoError(t, os.Rename(filepath.Join(dir, "next"), filepath.Join(dir, "data")))
	}
	write("gateway: {}\n")
	address, log := startGatewayProcess(t, "--config", filepath.Join(dir, "data", "worker.yaml"), "--gateway-site-wait=9s")
	waitFor := func(report string) {
		t.Helper()
		fleettest.Eventually(t, func() bool { return strings.Contains(log.String(), report) }, log)
	}
	bigRequest := func() int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/", nil)
		require.NoError(t, err)
		req.Header.Set("Cookie", strings.Repeat("x", 8000))
		resp, err := ownhttp.Client.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	require.Equal(t, http.StatusBadRequest, bigRequest())

	const limited = "gateway:\n  maxHeaderBytes: 1024\n"
	write(limited + "  accessLog: true\n  siteWait: 5s\n")
	waitFor("applied the edited settings: gateway.maxHeaderBytes")
	waitFor("these edits need a restart: gateway.accessLog")
	waitFor("no effect: gateway.siteWait (set by --gateway-site-wait)")
	require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, bigRequest())

	write("gateway:\n  sites:\n    - {match: shop.example, rate: fast}\n")
	waitFor("worker.yaml: line 3: gateway.sites[0].rate")
	require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, bigRequest())

	write("# generated\n")
	waitFor("worker.yaml is empty")
	require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, bigRequest())

	certificateFile, keyFile := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")
	write(fmt.Sprintf("%s  intercept:\n    certificate: %s\n    key: %s\n", limited, certificateFile, keyFile))
	waitFor("worker.yaml:4")
	certificate, key, err := ca.Generate(nil, time.Now())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(keyFile, key, 0o600))
	require.NoError(t, os.WriteFile(certificateFile, certificate, 0o600))
	waitFor("applied the edited settings: gateway.intercept.certificate, gateway.intercept.key")
	require.Equal(t, 1, strings.Count(log.String(), "worker.yaml: line 3"))
}

func TestMain_FollowsTheFileOfAKey(t *testing.T) {
	t.Parallel()
	newKey := func() []byte {
		_, text, err := botauth.GenerateKey()
		require.NoError(t, err)
		return text
	}
	file := tempFile(t, string(newKey()))
	nextFile := tempFile(t, string(newKey()))
	_, log := startGatewayProcess(t, "--gateway-identity-keys", file+","+nextFile)
	require.NoError(t, os.WriteFile(file, newKey()[:60], 0o600))
	fleettest.Eventually(t, func() bool { return strings.Contains(log.String(), "is damaged or cut short") }, log)
	require.NoError(t, os.WriteFile(file, newKey(), 0o600))
	const applied = "applied the edited settings: gateway.identity.keys"
	fleettest.Eventually(t, func() bool { return strings.Contains(log.String(), applied) }, log)
	require.NoError(t, os.WriteFile(nextFile, newKey(), 0o600))
	fleettest.Eventually(t, func() bool { return strings.Count(log.String(), applied) == 2 }, log)
	require.Equal(t, 2, strings.Count(log.String(), "applied the edited settings"), "nothing else has changed")
	require.NotContains(t, log.String(), "MC4CAQAw")
}
