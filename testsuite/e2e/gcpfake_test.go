package e2e

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// gcpFakeArgs returns the arguments of `make run-gcp-fake` with free ports. Each proxy needs its
// own port on machines with a single loopback address.
func gcpFakeArgs(f *fleettest.Env) (args []string, fake string) {
	t := f.T
	t.Helper()
	makefile := fleettest.ReadRepoFile(t, "Makefile")
	flags := regexp.MustCompile(`--providers (\S+) --proxies (\S+) --beside '(.+)'`).FindStringSubmatch(makefile)
	require.NotNil(t, flags, "CLI flags of run-gcp-fake not found in the Makefile")
	copyReplacing := func(name string, oldnew ...string) string {
		text := fleettest.ReadRepoFile(t, name)
		for n := 0; n < len(oldnew); n += 2 {
			require.Contains(t, text, oldnew[n])
		}
		return f.Write(filepath.Base(name), strings.NewReplacer(oldnew...).Replace(text))
	}
	fake = fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))
	return []string{
		"--providers", copyReplacing(flags[1], "127.0.0.1:8090", fake),
		"--proxies", copyReplacing(flags[2], "port: 3138", fmt.Sprintf("port: %d", fleettest.Port(t)),
			"port: 3139", fmt.Sprintf("port: %d", fleettest.Port(t))),
		"--beside", flags[3] + " -listen " + fake + " -task 200ms",
	}, fake
}

func TestDev_CarriesTrafficOnFakeGCP(t *testing.T) {
	t.Parallel()
	f := fleettest.NewDev(t)
	args, fake := gcpFakeArgs(f)
	dev := f.StartDev(args...)
	_, url := fleettest.CurlExample(t, dev)
	require.Equal(t, f.URL+"/healthz", url)
	target := testsite.Hello(t).Secure
	var found []string
	fleettest.Eventually(t, func() bool { found = f.Endpoints(); return len(found) == 2 })
	for _, proxy := range found {
		require.Contains(t, fleettest.FetchSite(t, proxy, target), "hello")
	}
	for _, p := range f.List() {
		require.Equal(t, "gcp", p.Spec.Provider)
		require.Contains(t, p.Status.ProviderID, "zones/us-central1-")
	}

	dev.Interrupt()
	require.NoDirExists(t, f.Path("dev"), "the state must not outlive the fake's instances")
	for _, address := range append(found, fake) {
		_, err := net.Dial("tcp", strings.TrimPrefix(address, "http://"))
		require.Error(t, err, "%s is still listening", address)
	}
}
