package usage

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	status = "Name:\tworker\nUid:\t65532\t65532\t65532\t65532\nVmHWM:\t  120856 kB\nVmRSS:\t   88132 kB\n" +
		"RssAnon:\t   83176 kB\nRssFile:\t    4956 kB\n"
	stat = "42 (a name) with (brackets) S 1 42 42 0 -1 4194560 34275 0 1834 0 335 7500 120 3 20 0 10 0 1 1 1"
)

func TestParse(t *testing.T) {
	t.Parallel()
	u, err := Parse(status, stat)
	require.NoError(t, err)
	require.Equal(t, Usage{
		RSS: 88132 << 10, PeakRSS: 120856 << 10, Anonymous: 83176 << 10, FileBacked: 4956 << 10, MajorFaults: 1834,
		User: 3350 * time.Millisecond, Kernel: 75 * time.Second, Children: 1230 * time.Millisecond,
	}, u)
	require.Equal(t, "rss=86.1MiB rss_max=118.0MiB own=81.2MiB files=4.8MiB major_faults=1834 user=3.35s kernel=1m15s",
		u.String())
	for name, broken := range map[string][2]string{
		"no status": {"", stat}, "no stat": {status, ""}, "truncated stat": {status, stat[:40]},
	} {
		_, err := Parse(broken[0], broken[1])
		require.Error(t, err, name)
	}
}

func TestTreeCPU_IncludesDescendants(t *testing.T) {
	t.Parallel()
	// After the name come the state, the parent and, from the twelfth field, the four CPU times.
	statLine := func(parent, user, kernel, childrenUser, childrenKernel string) string {
		return "1 (a name) S " + parent + " 1 1 0 -1 0 0 0 0 0 " + user + " " + kernel + " " + childrenUser + " " +
			childrenKernel + " 20 0"
	}
	stats := map[int]string{
		10: statLine("1", "100", "10", "1000", "200"), 11: statLine("10", "5", "5", "0", "0"),
		12: statLine("11", "30", "0", "0", "0"),
		20: statLine("1", "9999", "0", "0", "0"), 21: statLine("20", "7", "0", "0", "0"),
	}
	total, err := treeCPU(stats, 10)
	require.NoError(t, err)
	require.Equal(t, 13500*time.Millisecond, total)
	_, err = treeCPU(map[int]string{10: "10 (cut) S 1"}, 10)
	require.ErrorContains(t, err, "2 fields after the name")

	self, err := TreeCPU(os.Getpid())
	require.NoError(t, err)
	require.GreaterOrEqual(t, self, time.Duration(0))
	_, err = TreeCPU(1 << 30)
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestParsePSS(t *testing.T) {
	t.Parallel()
	pss, err := parsePSS("55d0-7ffd ---p 00000000 00:00 0 [rollup]\nRss:    9 kB\nPss:    2048 kB\nPss_Dirty:  7 kB\n")
	require.NoError(t, err)
	require.EqualValues(t, 2<<20, pss)
	_, err = parsePSS("")
	require.Error(t, err)
}
