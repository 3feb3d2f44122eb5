// Package heaplimit fits the Go memory limit to the container. The roles derive their capacity from it.
package heaplimit

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Set derives the Go memory limit from the cgroup limit, if there is one. GOMEMLIMIT
// takes precedence.
func Set() {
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

// Current returns the Go memory limit in bytes, or 0 if there is none.
func Current() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	return 0
}
