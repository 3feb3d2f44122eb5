//go:build tools

// Package intercept crawls with real clients through a gateway that intercepts TLS.
// Run it with `.ci/full intercept`.
//
// Each client must fail without the CA. With the CA, it must use every exit, and neither lose nor repeat a page when
// a site bans an exit or when the Pool rotates and shrinks.
package intercept

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
