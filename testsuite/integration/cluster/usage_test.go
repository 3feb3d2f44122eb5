//go:build linux

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

func TestResources_SumsProcesses(t *testing.T) {
	t.Parallel()
	proc := usage.Usage{
		RSS: 9 << 20, User: time.Second, Kernel: 200 * time.Millisecond, Children: 70 * time.Millisecond,
	}
	once := resources{CPU: 1270 * time.Millisecond, Memory: 2 << 20}
	require.Equal(t, once, resources{}.add(proc, 2<<20))
	require.Equal(t, resources{CPU: 2 * once.CPU, Memory: 2 * once.Memory}, once.add(proc, 2<<20))
	require.Equal(t, "APIs 1.3 s and 4 MiB, workers 0.0 s and 1 MiB", formatUsage(
		map[string]resources{"APIs": once},
		map[string]resources{"APIs": {CPU: 2 * once.CPU, Memory: 4 << 20}, "workers": {Memory: 1 << 20}}))
}
