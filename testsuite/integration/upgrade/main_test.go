//go:build tools

// Package upgrade switches running fleets of every release to this tree, and to a newer Temporal.
// Run it with `.ci/full upgrade`.
package upgrade

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
