package heaplimit

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const (
	// The heap may grow by Go's usual percentage between two collections, but by no more than maxGarbage, unless that is
	// less than leastPercent.
	usualPercent, leastPercent = 100, 40
	maxGarbage                 = 64 << 20

	checkInterval = 5 * time.Second
)

// BoundGrowth makes the collector run earlier while the heap is large, until ctx is done. GOGC takes precedence.
//
// By default, Go lets the heap double between two collections. That is cheap for a small process. In a broad crawl,
// whose heap is mostly robots.txt files and buffers without pointers, it costs hundreds of megabytes and saves little.
func BoundGrowth(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	current := usualPercent
	timing.Every(ctx, checkInterval, func() {
		metrics.Read(live)
		if percent := growthPercent(live[0].Value.Uint64()); percent != current {
			debug.SetGCPercent(percent) // which stops the world
			current = percent
		}
	})
}

func growthPercent(liveBytes uint64) int {
	if liveBytes <= maxGarbage {
		return usualPercent
	}
	return max(int(100*maxGarbage/liveBytes), leastPercent)
}
