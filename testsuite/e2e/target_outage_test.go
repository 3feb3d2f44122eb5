package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// startCloud starts a fake Compute Engine, which also runs the proxies, and points the folder at it.
func startCloud(t *testing.T, f fleettest.Folder) *exec.Cmd {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))
	cmd := f.Command("gcefaked", "-guests", "-listen", address, "-task", "200ms")
	fleettest.Start(t, cmd).WaitUntil(func() bool { return fleettest.Listening(address) })
	f.Edit("providers.yaml", "[auto]", "[127.0.0.0/8]")
	f.Edit("providers.yaml", "project: CHANGE-ME",
		"endpoint: http://"+address+"\n      insecureNoAuthentication: true\n      project: example-proj")
	return cmd
}

// countReason returns how many conditions of the folder's proxies have a reason.
func countReason(f fleettest.Folder, reason string) int {
	return strings.Count(f.CLI("get", "-o", "json"), fmt.Sprintf(`"reason": %q`, reason))
}

func TestUp_VerifiesProxiesThroughTheFallbackTarget(t *testing.T) {
	t.Parallel()
	fallback := testsite.Hello(t).Secure
	f := fleettest.NewFolder(t, "--provider", "gcp", "--health-target", fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t)))
	f.Trust(fallback)
	f.Edit("egressfleet.yaml", "# fallbackTarget: other.example:443", "fallbackTarget: "+fallback.Listener.Addr().String())
	startCloud(t, f)

	up := f.StartFleet("up")
	up.WaitUntil(func() bool { return countReason(f, "Healthy") == 2 })
	up.Interrupt()
}

func TestUp_FillsFromStandbyWhileTargetAndPrimaryAreDown(t *testing.T) {
	t.Parallel()
	target, site := testsite.Hello(t).Secure, testsite.Hello(t).Plain
	f := fleettest.NewFolder(t, "--provider", "gcp", "--health-target", target.Listener.Addr().String())
	f.Trust(target)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", "true")
	cloud := startCloud(t, f)
	f.Write("providers.yaml", f.Read("providers.yaml")+"  - {name: spare, type: local, local: {dir: state/instances}}\n")
	// The template names the target, because local proxies would otherwise have a built-in one that is up.
	f.Write("pool.yaml", fmt.Sprintf(`
kind: Pool
metadata: {name: default}
spec:
  replicas: 2
  spread: [{provider: gcp}, {provider: spare, standby: true}]
  template:
    spec: {port: %d, drainTimeout: 0s, healthCheck: {target: %q, replaceAfter: 1s}}
`, fleettest.Port(t), target.Listener.Addr()))
	up := f.StartFleet("up")
	up.WaitUntil(func() bool { return countReason(f, "Healthy") == 2 })

	target.Close()
	// The kernel goes on accepting connections for the frozen proxies.
	require.NoError(t, cloud.Process.Signal(syscall.SIGSTOP))
	f.CLI("health", "run")
	unverifiedOnStandby := regexp.MustCompile(`spare.*Responding`)
	up.WaitUntil(func() bool { return len(unverifiedOnStandby.FindAllString(f.CLI("get"), -1)) == 2 })
	up.WaitUntil(func() bool { return fleettest.StatusThrough(t, f.PoolURL(f.Read("token")), site.URL) == http.StatusOK })

	require.NoError(t, cloud.Process.Signal(syscall.SIGCONT))
	up.Interrupt()
	f.CLI("down")
}
