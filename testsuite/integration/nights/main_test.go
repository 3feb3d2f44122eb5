//go:build tools

// Package nights takes "run" and "doctor --create" through clouds that are slow and sometimes away, with the default
// time limits. Run it with `.ci/full nights`. With -short, it skips the nights that wait for a time limit to pass.
//
// Package slowcloud gives the four fake clouds one seeded profile, to which a night can add faults. By the records of
// the clouds and the site, each night must crawl or send an alert with the true cause, keep to maxInstances, and
// leave no VM. The VMs and the cost in its summary must agree with the cloud's invoice. A night without faults must
// also print no warning, use every VM, and start its command soon after the last boot.
//
// Further nights run with --resume, and are stopped at seeded pages in seeded ways. They are started again until the
// crawl is whole. The site may serve a page twice only if it was on its way at a stop.
//
// The suite takes half an hour. The nights that wait for a time limit start at once, and the others take turns.
package nights

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
