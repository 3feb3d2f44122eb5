//go:build tools

// Package twofaults injects every pair of faults into a fleet folder under "up".
// Run it with `.ci/full chaos-folder`.
//
// The fleet runs on two fake clouds under traffic, and the seed picks the order and the variants of the faults.
// During a pair, the Pool must come to serve requests, and must not say Ready while it serves none. If the pair has
// lost the database, "up" must instead name each VM as it exits.
//
// Afterwards, the clouds must have exactly the VMs that "get" shows, "status" must show their cost, and "down" must
// leave none. Each critical problem that lasts must have been printed and sent, and neither cloud may have exceeded
// its maxInstances at any moment.
package twofaults

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
