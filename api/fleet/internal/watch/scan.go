package watch

import (
	"context"
	"math"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
)

const (
	// maxMismatches consecutive wrong counts force a scan. A single one may be lag.
	maxMismatches = 2
	// repairPages is how much of such a scan one update reads. Every process finds the same fault at
	// the same time, and their scans of a large fleet would hold up all polls until the views were stale.
	repairPages = 4
)

// needsScan reports whether polling alone could miss changes.
func (c *Cache) needsScan() bool {
	return !c.scanned || !c.skew.known || c.mismatches >= maxMismatches || c.store.hasUndated(c.since)
}

func (c *Cache) mayScanAtOnce() bool {
	return !c.scanned || len(c.store.entries) <= repairPages*visibility.PageSize
}

// fullScan reads every open run. It resumes a full scan that was interrupted, or else processes that
// start together could throttle each other for ever.
func (c *Cache) fullScan(ctx context.Context) error {
	if c.fullScanStart.IsZero() || len(c.scanToken) == 0 {
		c.scanned = false
		c.scanToken = nil
		c.fullScanStart = c.now()
	}
	if err := c.sampleClock(ctx); err != nil {
		return err
	}
	if err := c.scanPages(ctx, math.MaxInt); err != nil {
		return err
	}
	c.advance(c.fullScanStart)
	c.changesPolled, c.closesPolled, c.verifying = c.instantAt(c.fullScanStart), c.instantAt(c.fullScanStart), nil
	c.scanned = true
	c.mismatches = 0
	c.verifiedAt = c.fullScanStart
	c.fullScanStart = time.Time{}
	return nil
}

// scanPages continues the current scan, or starts one, and stops after limit pages or at its end.
func (c *Cache) scanPages(ctx context.Context, limit int) error {
	if len(c.scanToken) == 0 {
		c.scan++
	}
	for range limit {
		if err := c.readPage(ctx, visibility.OpenRuns(""), &c.scanToken); err != nil {
			return err
		}
		if len(c.scanToken) == 0 {
			return c.finishScan(ctx)
		}
	}
	return nil
}

// finishScan evicts open runs that the scan did not return. It first looks for them among the closed
// runs, because Visibility shows no open run for a moment when a proxy continues as new.
func (c *Cache) finishScan(ctx context.Context) error {
	missed := func(e entry) bool { return e.isOpen() && e.scan != c.scan }
	if !c.since.IsZero() && c.store.has(missed) {
		if err := c.read(ctx, closedSince(c.since)); err != nil {
			return err
		}
	}
	c.store.evict(missed)
	if c.mismatches >= maxMismatches {
		c.mismatches = 0
	}
	return nil
}
