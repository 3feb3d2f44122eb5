//go:build tools

// Package restarts crawls with real clients through edits, restarts and kills under "up".
// Run it with `.ci/full restarts`.
package restarts

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
