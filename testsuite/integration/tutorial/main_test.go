//go:build tools

// Package tutorial runs the commands of the manual's first pages.
// Run it with `.ci/full sites`.
package tutorial

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
