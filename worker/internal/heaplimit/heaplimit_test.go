package heaplimit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const mebibyte = 1 << 20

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
