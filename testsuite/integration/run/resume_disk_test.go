//go:build tools

package run

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// damage returns what a loss of power has left of a file. The file is not empty.
type damage func(text []byte, random *rand.Rand) []byte

var damages = map[string]damage{
	"emptied":   func([]byte, *rand.Rand) []byte { return nil },
	"truncated": func(text []byte, random *rand.Rand) []byte { return text[:random.IntN(len(text))] },
	"zeroed in part": func(text []byte, random *rand.Rand) []byte {
		start := random.IntN(len(text))
		clear(text[start:min(start+512, len(text))])
		return text
	},
	"garbled": func(text []byte, random *rand.Rand) []byte {
		for range 8 {
			text[random.IntN(len(text))] ^= 1 // which mostly makes a digit of an index another digit
		}
		return text
	},
	"with its halves swapped": func(text []byte, _ *rand.Rand) []byte {
		return slices.Concat(text[len(text)/2:], text[:len(text)/2])
	},
}

// killWithFleet kills a run, its command and the fleet that it has started. None of them can react to another's death.
func (r *started) killWithFleet() {
	all := slices.Concat(descendants(r.pid), descendants(r.folder.supervisor()))
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range all {
			_ = syscall.Kill(pid, signal) // it may have exited
		}
	}
	for _, pid := range all {
		fleettest.Eventually(r.folder.T, func() bool { return hasExited(pid) })
	}
}

func TestResume_AfterALossOfPowerFetchesAgainWhatIsDamaged(t *testing.T) {
	t.Parallel()
	f := newResumeFolder(t)
	c := startCatalog(t)
	h := c.holdSecondHalf()
	first := f.startCrawl(c, requestsCrawler, resumeFlags...)
	first.WaitUntil(h.isReached.Load)
	first.killWithFleet()
	left := t.TempDir()
	require.NoError(t, os.CopyFS(left, os.DirFS(f.Path(historyDir))))

	c.setObstacle(nil)
	f.requireResumed(c, requestsCrawler)

	f.StartFleet("up") // which only saves time
	for _, pattern := range []string{"*/*.warc.gz", "*/*.csv", "crawl.json"} {
		for name, spoil := range damages {
			f.subtest(filepath.Base(pattern)+" "+name, func(t *testing.T, f *folder) {
				require.NoError(t, os.RemoveAll(f.Path(historyDir)))
				require.NoError(t, os.CopyFS(f.Path(historyDir), os.DirFS(left)))
				files, err := filepath.Glob(f.Path(historyDir + "/*/" + pattern))
				require.NoError(t, err)
				require.NotEmpty(t, files)
				random := rand.New(rand.NewPCG(*firstSeed, 0))
				for _, file := range files {
					text, err := os.ReadFile(file)
					require.NoError(t, err)
					require.NoError(t, os.WriteFile(file, spoil(text, random), 0o600))
				}

				s := f.startCrawl(c, requestsCrawler, resumeFlags...).awaitExit(0)
				f.requireWholeOutput()
				require.Len(t, c.takeServed(), catalogPages-s.Total.FromDisk)
				require.Empty(t, s.Warnings)
				t.Logf("%d of %d answers have come from disk", s.Total.FromDisk, catalogPages/2)
			})
		}
	}
}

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
