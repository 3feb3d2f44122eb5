//go:build tools

// Package signing crawls a site that verifies signed requests.
// Run it with `.ci/full signing`.
package signing

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
