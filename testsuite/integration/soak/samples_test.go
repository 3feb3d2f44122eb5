//go:build tools

package soak

import (
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// soakGauges must level off. In 20 minutes, the compared low-water marks are two rounds apart. Those have 4,000
// visits, 16 reloads of each file, 4 faults of each kind and about 14 new members, so a leak of one goroutine or
// descriptor for any of those exceeds its tolerance. So does a leak of 300 bytes for each visit.
//
// "up" has no metrics. Its resident memory stands for its heap and its goroutines.
var soakGauges = []soakGauge{
	{"worker heap KiB", 1024},
	{"worker goroutines", 3},
	{"worker descriptors", 3},
	{"worker metric series", 10},
	{"up memory KiB", 2048},
	{"up descriptors", 1},
	{"Temporal descriptors", 6},
	{"state database in use KiB", 256},
	{"state database runs", 6},
	{"state database log KiB", 256},
	{"state gateway KiB", 256},
	{"state logs KiB", 256},
	{"state other KiB", 16},
	{"state files", 10},
}

// sample returns the lowest of several readings of each value, since a probe, a rotation or the saving of the
// statistics may be under way.
func (f *soakFleet) sample() soakSample {
	f.T.Helper()
	const readings = 5
	lowest := f.read()
	for range readings {
		f.collectGarbage()
		for name, value := range f.read() {
			lowest[name] = min(lowest[name], value)
		}
	}
	return lowest
}

// collectGarbage makes the worker collect three times in quick succession. The worker has no route for that, but it
// allocates several times the size of a long header to read it.
//
// Saving the statistics leaves a buffer of 4 MiB in a sync.Pool of encoding/json, which takes two collections to free.
func (f *soakFleet) collectGarbage() {
	f.T.Helper()
	const collections, requestsPerCheck, headerBytes = 3, 200, 100 << 10
	request, err := http.NewRequestWithContext(f.T.Context(), http.MethodGet, f.metricsURL()+"/healthz", http.NoBody)
	require.NoError(f.T, err)
	request.Header.Set("Padding", strings.Repeat("x", headerBytes))

	collected := func() int64 { return f.metrics().sum(f.T, "go_gc_duration_seconds_count") }
	wanted := collected() + collections
	deadline := time.Now().Add(fleettest.Timeout)
	for collected() < wanted {
		require.True(f.T, time.Now().Before(deadline), "the worker collects no garbage")
		for range requestsPerCheck {
			response, err := ownhttp.Client.Do(request)
			require.NoError(f.T, err)
			require.NoError(f.T, response.Body.Close())
		}
	}
}

// read returns soakGauges, and some values that are only reported.
func (f *soakFleet) read() soakSample {
	f.T.Helper()
	worker := f.PID(fleettest.WorkerProgram)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", worker))
	require.NoError(f.T, err)
	up, err := strconv.Atoi(usage.Field(string(status), "PPid:"))
	require.NoError(f.T, err)

	sample := f.readStateFolder()
	processes := map[string]int{
		"worker": worker, "up": up, "Temporal": f.PID(fleettest.TemporalProgram), "test": os.Getpid(),
	}
	for name, pid := range processes {
		used, err := usage.Of(pid)
		require.NoError(f.T, err)
		descriptors, err := usage.Descriptors(pid)
		require.NoError(f.T, err)
		sample[name+" memory KiB"] = used.Anonymous >> 10
		sample[name+" CPU seconds"] = int64(used.CPU().Seconds())
		sample[name+" descriptors"] = int64(descriptors)
	}
	metrics := f.metrics()
	sample["worker heap KiB"] = metrics.liveHeap(f.T) >> 10
	sample["worker goroutines"] = metrics.sum(f.T, "go_goroutines")
	sample["worker metric series"] = metrics.series()
	sample["state database in use KiB"], sample["state database runs"] = f.readDatabase()
	return sample
}

// readStateFolder measures the folder in parts, so that the size of one hides no growth of another.
func (f *soakFleet) readStateFolder() soakSample {
	f.T.Helper()
	root := f.Path("state")
	sizes := map[string]int64{}
	var files int64
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // it has just been renamed or deleted
			return nil
		}
		if err != nil {
			return err
		}
		files++
		if info.Mode().IsRegular() {
			sizes[statePart(strings.TrimPrefix(path, root+"/"))] += info.Size()
		}
		return nil
	})
	require.NoError(f.T, err)
	sample := soakSample{"state files": files}
	for part, size := range sizes {
		sample["state "+part+" KiB"] = size >> 10
	}
	return sample
}

// readDatabase returns what Temporal's database holds, apart from timers.
//
// The size of the file is only reported. It never shrinks, so its lowest value follows the peaks of the workflows'
// histories. It also has the timers of deleted runs, which Temporal removes when they are due, up to a week later.
func (f *soakFleet) readDatabase() (kib, runs int64) {
	f.T.Helper()
	db, err := sql.Open("sqlite", "file:"+f.Path("state/temporal.db")+"?mode=ro&_pragma=busy_timeout(10000)")
	require.NoError(f.T, err)
	defer db.Close()
	const query = `SELECT
		(SELECT sum(pgsize) / 1024 FROM dbstat WHERE name NOT LIKE '%timer_tasks%'),
		(SELECT count(*) FROM executions)`
	require.NoError(f.T, db.QueryRowContext(f.T.Context(), query).Scan(&kib, &runs))
	return kib, runs
}

func statePart(path string) string {
	switch {
	case path == "temporal.db":
		return "database file"
	case strings.HasPrefix(path, "temporal.db-"):
		return "database log"
	case strings.HasPrefix(path, "gateway/"):
		return "gateway"
	case strings.HasPrefix(path, "log/"):
		return "logs"
	default:
		return "other"
	}
}

func (f *soakFleet) metricsURL() string { return fleettest.LocalURL(f.MetricsPort) }

// metricLines has a line of /metrics for each series.
type metricLines []string

func (f *soakFleet) metrics() (lines metricLines) {
	f.T.Helper()
	status, text := fleettest.NewAPI(f.T, f.metricsURL()).Call(http.MethodGet, "/metrics", nil)
	require.Equal(f.T, http.StatusOK, status, "%s", text)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// series counts a histogram once, so that the first occurrence of a rare event does not look like many new labels.
func (m metricLines) series() (count int64) {
	for _, line := range m {
		name, _, _ := strings.Cut(line, "{")
		if !strings.HasSuffix(name, "_bucket") && !strings.HasSuffix(name, "_sum") {
			count++
		}
	}
	return count
}

// sum adds up the series of a metric, which must exist.
func (m metricLines) sum(t testing.TB, name string) int64 {
	t.Helper()
	var total float64
	found := false
	for _, line := range m {
		if !strings.HasPrefix(line, name+" ") && !strings.HasPrefix(line, name+"{") {
			continue
		}
		value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		require.NoError(t, err, line)
		total += value
		found = true
	}
	require.True(t, found, "/metrics has no %s", name)
	return int64(total)
}

// liveHeap returns the bytes that survived the last collection. With GOGC=100, the next is due at twice that.
// A concurrent collection would also keep all that is allocated while it runs, so the soak sets gcstoptheworld.
func (m metricLines) liveHeap(t testing.TB) int64 {
	t.Helper()
	return m.sum(t, "go_memstats_next_gc_bytes") / 2
}

// formatSamples returns a table with a row for each value and a column for each round.
func formatSamples(rounds []soakSample) string {
	var table strings.Builder
	for _, name := range slices.Sorted(maps.Keys(rounds[0])) {
		fmt.Fprintf(&table, "%-24s", name)
		for _, sample := range rounds {
			fmt.Fprintf(&table, " %8d", sample[name])
		}
		table.WriteString("\n")
	}
	return table.String()
}
