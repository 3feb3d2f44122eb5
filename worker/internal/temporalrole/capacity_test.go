package temporalrole

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
)

func TestCapacity_ScalesWithHeap(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		heap int64 // MiB
		want Capacity
	}{
		"unlimited":          {0, Capacity{Workflows: 2000, Tasks: 200, Activities: 200}},
		"Helm chart heap":    {64, Capacity{Workflows: 64, Tasks: 32, Activities: 64}},
		"double heap":        {128, Capacity{Workflows: 320, Tasks: 64, Activities: 128}},
		"clamped to maximum": {4096, Capacity{Workflows: 2000, Tasks: 200, Activities: 200}},
		"clamped to minimum": {8, Capacity{Workflows: 50, Tasks: 8, Activities: 16}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, capacityFor(row.heap*mebibyte))
		})
	}
}

func TestCapacity_SettingsOverrideDefaults(t *testing.T) {
	t.Parallel()
	memory := Capacity{Workflows: 1, Tasks: 2, Activities: 3}
	require.Equal(t, memory, overrideCapacity(config.Config{}, memory))
	require.Equal(t, Capacity{Workflows: 7, Tasks: 2, Activities: 3},
		overrideCapacity(config.Config{StickyCacheSize: 7}, memory))
	require.Equal(t, Capacity{Workflows: 1, Tasks: 8, Activities: 9},
		overrideCapacity(config.Config{MaxConcurrentWorkflowTasks: 8, MaxConcurrentActivities: 9}, memory))
}
