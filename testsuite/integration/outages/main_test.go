//go:build tools

// Package outages runs Pools through the loss of a provider and of the worker, with the production timing.
// Run it with `.ci/full outages`.
package outages

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
