package disk

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWatchDisk_ReportsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		logf := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
		const timeline = "..FF.F..F........F" // F is a check that finds the disk full
		checks := 0
		stop := watch(t.Context(), "/crawl/state", logf, func(dir string) error {
			if checks++; timeline[checks-1] == 'F' {
				return &FullError{Dir: dir, Left: "0 KiB free"}
			}
			return nil
		})
		<-time.After(time.Duration(len(timeline))*diskInterval + diskInterval/2)
		stop()
		full := "the disk that holds /crawl/state is full (0 KiB free); " + FullAdvice + "\n"
		require.Equal(t, full+"the disk that holds /crawl/state has space again\n"+full, out.String())
	})
}
