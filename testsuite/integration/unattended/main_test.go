//go:build tools

// Package unattended makes an owner's slips on a fake cloud, and requires that a real ntfy tells of them.
// Run it with `.ci/full unattended`.
package unattended

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m, "./testsuite/gcefake/gcefaked") }
