//go:build tools

// Package scrapy runs the Scrapy middleware's unit tests and one crawl, and tries what "egressfleet run" gives
// Scrapy, on two versions of Scrapy. Run it with `make test-scrapy`.
package scrapy

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
