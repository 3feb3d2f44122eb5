//go:build tools

// Package nights takes "run" and "doctor --create" through clouds that are slow and sometimes away, with the default
// time limits. Run it with `.ci/full nights`. With -short, it skips the nights that wait for a time limit to pass.
package nights

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
