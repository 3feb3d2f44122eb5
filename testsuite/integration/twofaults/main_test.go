//go:build tools

// Package twofaults injects every pair of faults into a fleet folder under "up".
// Run it with `.ci/full chaos-folder`.
package twofaults

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
