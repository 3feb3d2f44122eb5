//go:build tools

// Package crawl changes a Pool under real clients, which must lose no page.
// Run it with `.ci/full browser`.
package crawl

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
