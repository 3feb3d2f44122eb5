//go:build tools

package run

import (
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
