package worker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
)

func TestHeapLimit_LeavesRoomForBinary(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ limit, program, heap int64 }{ // MiB
		"small limit":                {limit: 192, program: 60, heap: 126},
		"large limit":                {limit: 2560, program: 60, heap: 2304},
		"Helm chart limit":           {limit: 128, program: 62, heap: 64},
		"binary over half the limit": {limit: 128, program: 120, heap: 64},
		"binary over the limit":      {limit: 64, program: 80, heap: 32},
		"unknown binary size":        {limit: 320, program: 0, heap: 288},
		"no limit":                   {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.heap*mebibyte, heapLimitFor(row.limit*mebibyte, row.program*mebibyte))
		})
	}
}

func TestBinarySize_IsKnown(t *testing.T) {
	t.Parallel()
	require.Greater(t, binarySize(), int64(mebibyte))
}

func TestCapacity_ScalesWithHeap(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		heap int64 // MiB
		want capacity
	}{
		"unlimited":          {0, capacity{workflows: 2000, tasks: 200, activities: 200}},
		"Helm chart heap":    {64, capacity{workflows: 64, tasks: 32, activities: 64}},
		"double heap":        {128, capacity{workflows: 320, tasks: 64, activities: 128}},
		"clamped to maximum": {4096, capacity{workflows: 2000, tasks: 200, activities: 200}},
		"clamped to minimum": {8, capacity{workflows: 50, tasks: 8, activities: 16}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, capacityFor(row.heap*mebibyte))
		})
	}
}

func TestCapacity_SettingsOverrideDefaults(t *testing.T) {
	t.Parallel()
	memory := capacity{workflows: 1, tasks: 2, activities: 3}
	require.Equal(t, memory, overrideCapacity(config.Config{}, memory))
	require.Equal(t, capacity{workflows: 7, tasks: 2, activities: 3},
		overrideCapacity(config.Config{StickyCacheSize: 7}, memory))
	require.Equal(t, capacity{workflows: 1, tasks: 8, activities: 9},
		overrideCapacity(config.Config{MaxConcurrentWorkflowTasks: 8, MaxConcurrentActivities: 9}, memory))
}
