//go:build tools

// Package restarts crawls with real clients through edits, restarts and kills under "up".
// Run it with `.ci/full restarts`.
//
// The clients have sticky ids and no retries, and use both tunnels and interception. None may lose a page or change
// its exit, and the statistics must match the site's own record. The one exception is a request that Chromium drops
// without sending it; see docs/guides/intercept.md#differences-from-a-tunnel.
package restarts

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
