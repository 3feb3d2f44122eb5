//go:build tools

// Package intercept crawls with real clients through a gateway that intercepts TLS.
// Run it with `.ci/full intercept`.
package intercept

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
