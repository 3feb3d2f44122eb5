//go:build tools

// Package crawl changes a Pool under real clients, which must lose no page.
// Run it with `.ci/full browser`.
//
// The clients have their retries off, while the Pool rotates, shrinks, changes its template and grows. requests,
// httpx, undici and Scrapy must neither lose nor repeat a page. The losses of Go, aiohttp and Playwright are only
// logged. Each client must have reused a tunnel on a draining exit, or the run proves nothing.
//
// Slow pages go only to a Scrapy that opens a connection per page, because a reused tunnel could start such a page
// too late to finish it within the drain.
package crawl

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
