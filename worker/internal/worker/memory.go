package worker

import (
	"cmp"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/egressfleet/egressfleet/internal/config"
)

const mebibyte = 1 << 20

// setMemoryLimit derives the Go memory limit from the cgroup limit, if there is one. GOMEMLIMIT
// takes precedence.
func setMemoryLimit() {
	_, _ = memlimit.Set(memlimit.WithRatio(1), memlimit.WithProvider(func() (uint64, error) {
		limit, err := memlimit.FromCgroup()
		if err != nil {
			return 0, err
		}
		return uint64(heapLimitFor(int64(min(limit, math.MaxInt64)), binarySize())), nil //nolint:gosec // neither is negative
	}))
}

// binarySize returns the size of the executable in bytes, or 0 if it is unknown.
func binarySize() int64 {
	path, err := os.Executable()
	if err != nil {
		return 0
	}
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// heapLimitFor returns the Go memory limit for a cgroup limit, in bytes. It is at most 90%, and
// leaves room for the binary and 1/32 for the kernel: the binary's pages count towards the
// cgroup, and evicting them causes thrashing. It is at least 50%, below which garbage collection
// takes over the CPU.
func heapLimitFor(limit, binary int64) int64 {
	return max(limit/2, min(limit/10*9, limit-limit/32-binary))
}

// currentHeapLimit returns the Go memory limit in bytes, or 0 if there is none.
func currentHeapLimit() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	return 0
}

// capacity holds the limits that determine a worker's memory use.
type capacity struct {
	workflows  int // sticky cache size
	tasks      int // concurrent workflow tasks
	activities int // concurrent activities
}

// Bounds of the automatically chosen capacity.
var (
	maxCapacity = capacity{workflows: 2000, tasks: 200, activities: 200}
	minCapacity = capacity{workflows: 50, tasks: 8, activities: 16}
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
func capacityFor(heap int64) capacity {
	if heap == 0 {
		return maxCapacity
	}
	clamp := func(low, n, high int) int { return max(low, min(n, high)) }
	mib := int(heap / mebibyte)
	return capacity{
		workflows:  clamp(minCapacity.workflows, int((heap-reservedHeap)/workflowShare/workflowSize), maxCapacity.workflows),
		tasks:      clamp(minCapacity.tasks, mib/2, maxCapacity.tasks),
		activities: clamp(minCapacity.activities, mib, maxCapacity.activities),
	}
}

// capacity returns the configured limits, with defaults derived from the memory limit.
func (p *process) capacity() capacity {
	return overrideCapacity(p.cfg, capacityFor(currentHeapLimit()))
}

func overrideCapacity(cfg config.Config, defaults capacity) capacity {
	return capacity{
		workflows:  cmp.Or(cfg.StickyCacheSize, defaults.workflows),
		tasks:      cmp.Or(cfg.MaxConcurrentWorkflowTasks, defaults.tasks),
		activities: cmp.Or(cfg.MaxConcurrentActivities, defaults.activities),
	}
}
