//go:build tools

// Package sites crawls sites that limit and ban, with Scrapy and its middleware.
// Run it with `.ci/full sites`.
package sites

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
