//go:build tools

// Package soak looks for leaks in "up" under traffic, reloads and faults.
// Run it with `.ci/full soak`.
package soak

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
