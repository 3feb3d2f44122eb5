package heaplimit

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestGrowthPercent_FallsAsTheHeapGrows(t *testing.T) {
	t.Parallel()
	for live, want := range map[uint64]int{0: 100, 64: 100, 128: 50, 160: 40, 4096: 40} {
		require.Equal(t, want, growthPercent(live*mebibyte), "%d MiB", live)
	}
}

func TestBoundGrowth_FollowsTheHeapUnlessGOGCIsSet(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(usualPercent))
	large := make([]byte, 200*mebibyte)
	defer runtime.KeepAlive(large)
	runtime.GC()
	for setting, want := range map[string]int{"": leastPercent, "100": usualPercent} {
		t.Setenv("GOGC", setting)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), checkInterval+time.Second)
			defer cancel()
			BoundGrowth(ctx)
		})
		require.Equal(t, want, debug.SetGCPercent(usualPercent), "GOGC=%s", setting)
	}
}
