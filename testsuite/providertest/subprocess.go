package providertest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// subprocessEnv holds an encoded job. It makes the test binary run a single row, which then has
// stdout, stderr, the environment and all global state to itself.
const subprocessEnv = "EGRESSFLEET_PROVIDERTEST_APART"

// job identifies the row invocation that a subprocess runs, and its report file.
type job struct {
	row        string
	invocation int
	report     string
}

func (j job) String() string { return fmt.Sprintf("%s:%d:%s", j.row, j.invocation, j.report) }

// subprocessJob returns this process's job, or false in the parent process.
var subprocessJob = sync.OnceValues(func() (job, bool) { return parseJob(os.Getenv(subprocessEnv)) })

func parseJob(text string) (job, bool) {
	row, rest, _ := strings.Cut(text, ":")
	invocation, report, ok := strings.Cut(rest, ":")
	n, err := strconv.Atoi(invocation)
	return job{row, n, report}, ok && err == nil
}

// skipInSubprocess reports whether this process was started to run a different row.
func skipInSubprocess(row string) bool {
	j, ok := subprocessJob()
	return ok && j.row != row
}

// invocations counts how often each test has reached each row. If a test runs a row against
// several providers, the count selects the same provider in parent and child.
var invocations = struct {
	sync.Mutex
	seen map[string]int
}{seen: map[string]int{}}

func nextInvocation(t *testing.T, row string) int {
	invocations.Lock()
	defer invocations.Unlock()
	key := t.Name() + ":" + row
	invocations.seen[key]++
	if invocations.seen[key] == 1 {
		t.Cleanup(func() { // reset for go test -count=N
			invocations.Lock()
			defer invocations.Unlock()
			delete(invocations.seen, key)
		})
	}
	return invocations.seen[key]
}

// runIsolated runs the row in a subprocess and reports its failures. Any output printed during
// the row is also a failure.
func (f *fixture) runIsolated(row string, run func(*fixture)) {
	f.Helper()
	want := job{row: row, invocation: nextInvocation(f.hostT, row)}
	if current, ok := subprocessJob(); ok {
		if current.row == want.row && current.invocation == want.invocation {
			f.runAndReport(current, run)
		}
		return
	}
	want.report = filepath.Join(f.hostT.TempDir(), "report")
	stdout, stderr := f.runSubprocess(want)
	for _, failure := range readReport(f, want.report, stdout+stderr) {
		assert.Fail(f, failure)
	}
	require.Empty(f, providerOutput(stdout), "the provider writes to stdout")
	require.Empty(f, providerOutput(stderr), "the provider writes to stderr, or to a default logger")
}

// runSubprocess re-executes the test binary for the current test only.
func (f *fixture) runSubprocess(j job) (stdout, stderr string) {
	f.Helper()
	program, err := os.Executable()
	require.NoError(f, err)
	args := []string{"-test.run=" + runPattern(f.hostT.Name()), "-test.count=1"}
	for _, arg := range os.Args[1:] {
		if !strings.HasPrefix(arg, "-test.") {
			args = append(args, arg)
		}
	}
	cmd := exec.CommandContext(f.Context(), program, args...) //nolint:gosec // re-executes this binary
	// By default the race detector sleeps for a second at exit.
	cmd.Env = append(os.Environ(), subprocessEnv+"="+j.String(), "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the result is in the report file
	return out.String(), errs.String()
}

// runPattern returns a -test.run pattern that matches exactly the named test.
func runPattern(name string) string {
	parts := strings.Split(name, "/")
	for i, part := range parts {
		parts[i] = "^" + regexp.QuoteMeta(part) + "$"
	}
	return strings.Join(parts, "/")
}

// Output between these markers is attributed to the provider.
const (
	outputStart = "\n>>> providertest begins\n"
	outputEnd   = "\n<<< providertest ends\n"
)

func printMarker(line string) {
	for _, f := range []*os.File{os.Stdout, os.Stderr} {
		_, _ = f.WriteString(line)
	}
}

func providerOutput(output string) string {
	_, rest, _ := strings.Cut(output, outputStart)
	inside, _, _ := strings.Cut(rest, outputEnd)
	return inside
}

// runAndReport runs the row in this process and writes its failures to the report file.
func (f *fixture) runAndReport(j job, run func(*fixture)) {
	r := &recorder{ctx: f.Context()}
	outer := f.T
	f.T = r
	slog.SetLogLoggerLevel(slog.Level(math.MinInt)) // enable every level of the default logger
	printMarker(outputStart)
	runInGoroutine(func() { run(f) })
	printMarker(outputEnd)
	for _, cleanup := range slices.Backward(r.cleanups) {
		runInGoroutine(cleanup)
	}
	f.T = outer
	data, err := json.Marshal(append([]string{}, r.failures...))
	require.NoError(f, err)
	const mode = 0o600
	require.NoError(f, os.WriteFile(j.report, data, mode))
}

func readReport(t T, path, output string) []string {
	t.Helper()
	data, err := os.ReadFile(path) //nolint:gosec // written by our subprocess
	require.NoError(t, err, "the subprocess exited without a report: %s", output)
	var failures []string
	require.NoError(t, json.Unmarshal(data, &failures))
	return failures
}
