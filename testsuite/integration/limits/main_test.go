//go:build tools

// Package limits compares deny, robots.txt and budgets with the logs of nginx and Squid.
// Run it with `.ci/full limits`.
package limits

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
