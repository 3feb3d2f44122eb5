//go:build tools

// Package soak looks for leaks in "up" under traffic, reloads and faults.
// Run it with `.ci/full soak`.
//
// After each of six rounds the traffic rests, and the test measures the heap, the goroutines, the file descriptors
// and the state folder. The lowest value of the last two rounds may exceed the lowest of the middle two only by its
// tolerance in soakGauges. The database's size is counted without its timers, which Temporal keeps for up to a week.
//
// To stand in for days of running, the test pads the logs until they rotate, shortens workflow histories, and deletes
// closed runs early.
package soak

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
