//go:build tools

package run

import (
	"net/http"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// newFolderWithStandby returns a folder whose Pool has the provider "spare" as its standby.
func newFolderWithStandby(t *testing.T) (_ *cloudFolder, spare *hcloudfake.Server) {
	t.Helper()
	spare = guest.Hetzner(t, hcloudfake.Options{})
	f := newCloudFolder(t, hcloudfake.Options{})
	f.Write("providers.yaml", f.Read("providers.yaml")+spare.Provider("spare"))
	f.Edit("pool.yaml", "replicas: 2", "replicas: 2\n  spread: [{provider: hetzner}, {provider: spare, standby: true}]")
	return f, spare
}

// refuseLogin is an outage that no command waits out.
func refuseLogin(cloud *hcloudfake.Server) (restore func()) {
	return cloud.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
}

func TestStandby_ThatHangsDoesNotStopTheRun(t *testing.T) {
	t.Parallel()
	f, spare := newFolderWithStandby(t)
	defer spare.Faults.Stall()()
	r := f.startShell()
	f.requireProxied(r)
	r.end(0)
	require.Contains(t, r.Log.String(), "no instance is left on hetzner\n")
	f.requireNothingLeft()
}

func TestStandby_ReplacesADeadPrimaryUntilThatReturns(t *testing.T) {
	t.Parallel()
	f, spare := newFolderWithStandby(t)
	heal := sync.OnceFunc(f.cloud.Faults.Break())
	defer heal()
	r := f.startShell()
	r.WaitUntil(func() bool { return len(spare.Running()) == 2 }) // a Pool tries a new template on one member first

	heal()
	r.awaitOutput(`provider "hetzner" can be listed again`)
	r.WaitUntil(func() bool { return f.serversCreated() > 0 })
	r.endWithoutPages()
	f.requireNothingLeft()
	require.Empty(t, spare.Resources())
}

func TestStandby_ThatReturnsWithAnotherCopysVMIsLeftAlone(t *testing.T) {
	t.Parallel()
	f, spare := newFolderWithStandby(t)
	installation := regexp.MustCompile(`(?m)^installation: "?([\w-]+)`).FindStringSubmatch(f.Read("egressfleet.yaml"))[1]
	spare.Plant("other", map[string]string{
		providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: installation, providers.MarkUID: "other",
	})
	before := spare.Resources()
	restore := refuseLogin(spare)
	r := f.startShell()
	restore()
	r.awaitOutput(`provider "spare" can be listed again`)

	f.Run("egressfleet", "restart")
	f.Write("extra.yaml", "{kind: Proxy, metadata: {name: extra}, spec: {provider: spare, port: 3128}}")
	f.Run("egressfleet", "apply", "-f", "extra.yaml")
	refusal := regexp.MustCompile("could not be listed when the run started")
	r.WaitUntil(func() bool { return refusal.MatchString(f.Run("egressfleet", "get", "extra", "-o", "json")) })

	require.Contains(t, r.end(125).Error, "does not account for some instances")
	require.ElementsMatch(t, before, spare.Resources())
	require.Empty(t, f.cloud.Resources())
}

func TestStandby_WithVMsOfAnEarlierRunFailsTheNextOnlyAfterItsCrawl(t *testing.T) {
	t.Parallel()
	f, spare := newFolderWithStandby(t)
	f.Edit("pool.yaml", "{provider: hetzner}", "{provider: hetzner, max: 1}")
	f.killEverything()
	require.NotEmpty(t, spare.Running())

	restore := refuseLogin(spare)
	s := f.start("--", "true").awaitExit(125)
	require.Equal(t, new(0), s.CommandExitCode)
	require.Contains(t, s.Error, `provider "spare" is unverified`)
	require.NotContains(t, s.Error, `provider "hetzner"`)
	require.Empty(t, f.cloud.Resources())

	restore()
	f.Run("egressfleet", "down")
	require.Empty(t, spare.Resources())
}

func TestStart_ThatCannotSucceedFailsBeforeTemporal(t *testing.T) {
	t.Parallel()
	f, spare := newFolderWithStandby(t)
	f.Write("providers.yaml", "providers:\n"+f.cloud.Provider("hetzner")+"    maxInstances: 0\n"+spare.Provider("spare"))
	defer refuseLogin(spare)()
	r := f.start("--", "true")
	require.Contains(t, r.awaitExit(125).Error, "unable to authenticate")
	require.NotContains(t, r.Log.String(), "starting Temporal")

	f.Edit("pool.yaml", ", {provider: spare, standby: true}", "")
	r = f.start("--", "true")
	require.Contains(t, r.awaitExit(125).Error, `provider "hetzner" has maxInstances: 0`)
	require.NotContains(t, r.Log.String(), "starting Temporal")

	f.Write("providers.yaml", "providers:\n"+f.cloud.Provider("renamed"))
	defer refuseLogin(f.cloud)()
	r = f.start("--", "true")
	require.Contains(t, r.awaitExit(125).Error, `pool.yaml: provider "hetzner" is not in`)
	require.NotContains(t, r.Log.String(), "starting Temporal")
}
