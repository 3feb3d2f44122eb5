//go:build tools

package run

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResume_OnAFullDiskStopsSavingAndCrawlsOn(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) { // which has its own mounts too
		return
	}
	f := startResumeFleet(t)
	dir := f.Path(historyDir)
	require.NoError(t, os.MkdirAll(dir, 0o700))
	for name, row := range map[string]struct {
		options string // of a tmpfs
		// resumes is set if the second run must get some answers from the disk, which is still full.
		resumes bool
	}{
		"it fills during the crawl": {options: "size=400k", resumes: true},
		"it has no inodes left":     {options: "nr_inodes=7"},
		"it is full at the start":   {options: "nr_inodes=1"},
	} {
		f.subtest(name, func(t *testing.T, f *folder) {
			require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=0700,"+row.options))
			defer func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) }()
			c := startCatalog(t)
			crawler := linkCrawler{script: fmt.Sprintf(`(%s) && exit "$EXIT_CODE"`, requestsCrawler.script)}

			f.Setenv("EXIT_CODE", 1)
			first := f.startCrawl(c, crawler, resumeFlags...).awaitExit(1)
			f.requireWholeOutput()
			require.Len(t, c.takeServed(), catalogPages)
			require.Len(t, first.Warnings, 1)
			require.Contains(t, first.Warnings[0], "--resume")

			f.Setenv("EXIT_CODE", 0)
			second := f.startCrawl(c, crawler, resumeFlags...).awaitExit(0)
			f.requireWholeOutput()
			require.Len(t, c.takeServed(), catalogPages-second.Total.FromDisk)
			require.Less(t, second.Total.FromDisk, catalogPages)
			if row.resumes {
				require.Positive(t, second.Total.FromDisk)
			}
			require.LessOrEqual(t, len(second.Warnings), 1)
			require.Empty(t, f.histories())
		})
	}
}
