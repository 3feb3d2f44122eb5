package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// gcpFakeArgs returns the arguments of `make run-gcp-fake` with free ports. Each proxy needs its
// own port on machines with a single loopback address.
func gcpFakeArgs(t *testing.T, root, dir string) (args []string, fake string) {
	t.Helper()
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	require.NoError(t, err)
	flags := regexp.MustCompile(`--providers (\S+) --proxies (\S+) --beside '(.+)'`).FindStringSubmatch(string(makefile))
	require.NotNil(t, flags, "starter flags of run-gcp-fake not found in the Makefile")
	copyReplacing := func(name string, change ...string) string {
		text, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		for n := 0; n < len(change); n += 2 {
			require.Contains(t, string(text), change[n])
			text = []byte(strings.ReplaceAll(string(text), change[n], change[n+1]))
		}
		file := filepath.Join(dir, filepath.Base(name))
		require.NoError(t, os.WriteFile(file, text, 0o600))
		return file
	}
	fake = fmt.Sprintf("127.0.0.1:%d", freePort(t))
	return []string{
		"--providers", copyReplacing(flags[1], "127.0.0.1:8090", fake),
		"--proxies", copyReplacing(flags[2], "port: 3138", fmt.Sprintf("port: %d", freePort(t)),
			"port: 3139", fmt.Sprintf("port: %d", freePort(t))),
		"--beside", flags[3] + " -listen " + fake + " -task 200ms",
	}, fake
}

func TestDev_CarriesTrafficOnFakeGCP(t *testing.T) {
	t.Parallel()
	root, err := devserver.Root()
	require.NoError(t, err)
	dir := filepath.Join(t.TempDir(), "dev")
	args, fake := gcpFakeArgs(t, root, t.TempDir())
	run := startDev(t, devEnv(t, dir), args...)
	_, page := run.curl()
	w := &world{t: t}
	_, err = fmt.Sscanf(page, "http://127.0.0.1:%d/healthz", &w.api)
	require.NoError(t, err)

	target := startSite(t, true)
	var found []string
	require.Eventually(t, func() bool { found = w.endpoints(); return len(found) == 2 }, soon, tick)
	for _, proxy := range found {
		require.Contains(t, fetch(t, proxy, target), "hello")
	}
	for _, p := range w.list() {
		require.Equal(t, "gcp", p.Spec.Provider)
		require.Contains(t, p.Status.ProviderID, "zones/us-central1-")
	}

	run.interrupt()
	require.NoDirExists(t, dir, "the state must not outlive the fake's instances")
	for _, address := range append(found, fake) {
		_, err := net.Dial("tcp", strings.TrimPrefix(address, "http://"))
		require.Error(t, err, "%s is still listening", address)
	}
}
