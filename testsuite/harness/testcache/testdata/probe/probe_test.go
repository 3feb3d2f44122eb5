// Package probe is run by the tests of testcache, to see whether its result is cached.
package probe

import (
	"os"
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) {
	if os.Getenv("PROBE") == "TemporalInTestMain" {
		_, _ = devserver.CLI() // it need not have been built
	}
	m.Run()
}

func TestProbe(t *testing.T) {
	switch os.Getenv("PROBE") {
	case "BuildInTest":
		if err := fleettest.Build(t.Context(), t.TempDir(), "./tools/build"); err != nil {
			t.Fatal(err)
		}
	case "FleetInTest":
		fleettest.New(t)
	}
}
