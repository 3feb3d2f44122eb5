//go:build tools

// Package status requires that "status" names each injected fault, and a step that fixes it.
// Run it with `.ci/full status`.
//
// The faults meet the real "up" on a fake cloud, one at a time. Each must be the first problem, and must end when the
// test removes it; only the unowned VMs are not removed. The closed firewall rejects connections, because loopback
// cannot drop them.
package status

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
