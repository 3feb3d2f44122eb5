//go:build tools

// Package livepage uses the web page of a real fleet in Chromium.
// Run it with `.ci/full browser`.
package livepage

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
