//go:build tools

// Package status requires that "status" names each injected fault, and a step that fixes it.
// Run it with `.ci/full status`.
package status

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
