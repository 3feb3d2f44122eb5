//go:build tools

// Package droplets creates, rotates and deletes a large Pool within the rate limits of DigitalOcean's fake.
// Run it with `.ci/full droplets`.
package droplets

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
