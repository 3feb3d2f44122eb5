//go:build tools

// Package tutorial runs the commands of docs/tutorial.md.
// Run it with `.ci/full sites`.
package tutorial

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
