package temporalrole

import (
	"cmp"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/heaplimit"
)

const mebibyte = 1 << 20

// Capacity holds the limits that determine a worker's memory use.
type Capacity struct {
	Workflows  int // sticky cache size
	Tasks      int // concurrent workflow tasks
	Activities int // concurrent activities
}

// Bounds of the automatically chosen capacity.
var (
	maxCapacity = Capacity{Workflows: 2000, Tasks: 200, Activities: 200}
	minCapacity = Capacity{Workflows: 50, Tasks: 8, Activities: 16}
)

// A cached workflow takes about workflowSize bytes, half for state and half for its coroutine's
// stack. Libraries, the list of 10,000 proxies and one sweep over them retain reservedHeap. The cache
// gets a quarter of the rest, because a garbage collector without headroom runs continuously and still
// exceeds the limit.
const (
	reservedHeap  = 48 * mebibyte
	workflowSize  = 64 << 10
	workflowShare = 4
)

// capacityFor returns the capacity for a heap limit in bytes; 0 means unlimited.
func capacityFor(heap int64) Capacity {
	if heap == 0 {
		return maxCapacity
	}
	clamp := func(low, n, high int) int { return max(low, min(n, high)) }
	mib := int(heap / mebibyte)
	return Capacity{
		Workflows:  clamp(minCapacity.Workflows, int((heap-reservedHeap)/workflowShare/workflowSize), maxCapacity.Workflows),
		Tasks:      clamp(minCapacity.Tasks, mib/2, maxCapacity.Tasks),
		Activities: clamp(minCapacity.Activities, mib, maxCapacity.Activities),
	}
}

// CapacityOf returns the configured limits, with defaults derived from the memory limit.
func CapacityOf(cfg config.Config) Capacity {
	return overrideCapacity(cfg, capacityFor(heaplimit.Current()))
}

func overrideCapacity(cfg config.Config, defaults Capacity) Capacity {
	return Capacity{
		Workflows:  cmp.Or(cfg.StickyCacheSize, defaults.Workflows),
		Tasks:      cmp.Or(cfg.MaxConcurrentWorkflowTasks, defaults.Tasks),
		Activities: cmp.Or(cfg.MaxConcurrentActivities, defaults.Activities),
	}
}
