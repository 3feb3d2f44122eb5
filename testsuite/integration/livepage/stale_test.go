//go:build tools

package livepage

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestPage_WithdrawsGoodNewsWhileTheWorkerIsStopped(t *testing.T) {
	t.Parallel()
	const (
		allIsWell = "document.body.innerText.includes('All is well')"
		outOfDate = "document.body.innerText.includes('Out of date')"
	)
	f := fleettest.NewLocal(t)
	worker := f.LaunchWorker("worker.yaml")
	worker.WaitUntil(f.Ready)
	b := openBrowser(t, browser.Options{})
	require.NoError(t, b.Navigate(f.URL+"/"))
	require.NoError(t, b.WaitFor(allIsWell+" && !"+outOfDate))

	require.NoError(t, worker.Stop(os.Interrupt))
	require.NoError(t, b.WaitFor(outOfDate+" && !"+allIsWell))
	require.NoError(t, b.Screenshot(fleettest.RepoPath(t, "bin/pictures"), "real-stopped", false))

	f.StartWorker()
	require.NoError(t, b.WaitFor(allIsWell+" && !"+outOfDate))
}
