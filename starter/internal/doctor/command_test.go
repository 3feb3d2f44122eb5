package doctor_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/cli"
	"github.com/egressfleet/egressfleet/starter/internal/doctor"
)

// process is the CLI in a process of its own.
type process struct {
	*exec.Cmd
	out    strings.Builder
	exited chan struct{}
}

func (f *fixture) start(args ...string) *process {
	p := &process{Cmd: exec.CommandContext(f.Context(), filepath.Join(f.bin, "egressfleet"), args...)}
	p.Stdout, p.Stderr, p.exited = &p.out, &p.out, make(chan struct{})
	require.NoError(f, p.Start())
	go func() {
		_ = p.Wait() // see ProcessState
		close(p.exited)
	}()
	return p
}

// await returns the next value of events, unless p exits first.
func await[T any](f *fixture, p *process, events <-chan T) (event T) {
	f.Helper()
	select {
	case event = <-events:
	case <-p.exited:
		require.Fail(f, "the process has exited", p.out.String())
	}
	return event
}

func (f *fixture) requireExit(p *process, code int) string {
	f.Helper()
	<-p.exited
	require.Equal(f, code, p.ProcessState.ExitCode(), p.out.String())
	return p.out.String()
}

// killDuringRequest leaves a running test instance behind.
func (f *fixture) killDuringRequest() {
	requests := f.hangingTarget()
	p := f.start("doctor", "--create", "--yes")
	defer await(f, p, requests).Close()
	require.NoError(f, p.Process.Kill())
	f.requireExit(p, -1)
	require.NotEmpty(f, f.resources())
}

// holdHetzner holds each request that matches until its client has gone. If arrives, the API gets it first.
func (f *fixture) holdHetzner(method, path string, arrives bool) (held <-chan bool, restore func()) {
	requests := make(chan bool, 100)
	return requests, f.hetzner.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != method || !strings.HasPrefix(r.URL.Path, path) {
			f.hetzner.Faults.Next.ServeHTTP(w, r)
			return
		}
		if arrives {
			f.hetzner.Faults.Next.ServeHTTP(httptest.NewRecorder(), r)
		}
		_, _ = io.Copy(io.Discard, r.Body)
		requests <- true
		<-r.Context().Done()
	})
}

func TestDoctor_DeletesWhatAKilledCreateLeft(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		f := newFixture(t, providerType)
		f.killDuringRequest()
		f.write("providers.yaml", "providers: []")
		require.Regexp(t, "earlier test: deleted the test instance proxy-", f.findings(f.check(), providers.FindingOK))
		f.requireNothingLeft()
	})
}

func TestDown_DeletesWhatAKillDuringCreateLeft(t *testing.T) {
	f := newFixture(t, "hetzner")
	held, _ := f.holdHetzner(http.MethodPost, "/v1/servers", true)
	p := f.start("doctor", "--create", "--yes")
	await(f, p, held)
	require.NoError(t, p.Process.Kill())
	f.requireExit(p, -1)
	require.NotEmpty(t, f.resources())
	f.write("providers.yaml", "providers: []")
	require.Contains(t, f.requireExit(f.start("down"), 0), "deleted the test instance")
	f.requireNothingLeft()
}

func TestDown_KeepsAnUnverifiedTestInstanceUntilItIsForgotten(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.killDuringRequest()
	f.write("providers.yaml", "providers: []")
	defer f.hetzner.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")()
	require.Regexp(t, `(?s)proxy-.* may still be running.*--forget hetzner`, f.requireExit(f.start("down"), 1))
	f.requireExit(f.start("down", "--forget", "typo"), 2)
	require.FileExists(t, recordFile)
	require.Contains(t, f.requireExit(f.start("down", "--forget", "hetzner"), 0), "forgetting the test instance")
	require.NoFileExists(t, recordFile)
}

func TestDoctor_DeletesAfterOneInterruptAndSaysWhatRemainsAfterTwo(t *testing.T) {
	f := newFixture(t, "hetzner")
	creates, _ := f.holdHetzner(http.MethodPost, "/v1/servers", true)
	p := f.start("doctor", "--create", "--yes")
	await(f, p, creates)
	require.NoError(t, p.Process.Signal(os.Interrupt))
	f.requireExit(p, 130)
	f.requireNothingLeft()

	p = f.start("doctor", "--create", "--yes")
	await(f, p, creates)
	deletes, restore := f.holdHetzner(http.MethodDelete, "/v1/servers", false)
	require.NoError(t, p.Process.Signal(os.Interrupt))
	await(f, p, deletes)
	require.NoError(t, p.Process.Signal(os.Interrupt))
	require.Regexp(t, `the test instance proxy-\w+ .* may remain and be billed`, f.requireExit(p, 130))
	restore()
	f.check()
	f.requireNothingLeft()
}

func TestDoctor_FinishesAlthoughItsOutputIsClosed(t *testing.T) {
	f := newFixture(t, "local")
	cmd := exec.CommandContext(t.Context(), filepath.Join(f.bin, "egressfleet"), "doctor", "--create", "--yes")
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), "local: create") {
			break
		}
	}
	require.NoError(t, out.Close())
	_ = cmd.Wait() // it may have failed to print its summary
	require.Contains(t, f.read(doctor.ReportFile), "nothing remains")
	f.requireNothingLeft()
}

// run runs the CLI in this process. A non-empty answer is typed on a terminal.
func (f *fixture) run(answer string, args ...string) (stdout, stderr string, code int) {
	var out, errOut strings.Builder
	cmd := cli.NewCommand(cli.Streams{In: strings.NewReader(answer), Out: &out, Err: &errOut}, cli.Deps{
		Types: allTypes(),
		Now:   time.Now, Interactive: func() bool { return answer != "" },
		Every: func(time.Duration) (<-chan time.Time, func()) { return nil, func() {} },
	})
	cmd.SetArgs(args)
	code = cli.ExitCode(&errOut, cmd.ExecuteContext(f.Context()))
	return out.String(), errOut.String(), code
}

func TestDoctor_CreatesNothingWithoutConsent(t *testing.T) {
	f := newFixture(t, "aws")
	f.write("providers.yaml",
		f.read("providers.yaml")+"    price: {currency: USD, instance: 8, address: 3, trafficPerTB: 90}")
	before := f.files()
	for answer, want := range map[string]int{"": 2, "n\n": 1, "\n": 1} {
		_, stderr, code := f.run(answer, "doctor", "--create")
		require.Equal(t, want, code, stderr)
		require.Regexp(t, `(?s)aws: 11.00 USD a month.*90.00 USD per TB.*nothing was created`, stderr)
	}
	for _, args := range [][]string{{"--yes"}, {"--create", "--yes", "--provider", "gcp"}, {"missing"}} {
		_, stderr, code := f.run("", append([]string{"doctor"}, args...)...)
		require.Equal(t, 2, code, stderr)
	}
	require.Equal(t, before, f.files())
	f.requireNothingLeft()
}

func TestDoctor_PrintsOneJSONDocumentAndExitsWithItsResult(t *testing.T) {
	f := newFixture(t, "local")
	stdout, stderr, code := f.run("y\n", "doctor", "--create", "-o", "json")
	require.Zero(t, code, stderr)
	require.JSONEq(t, f.read(doctor.ReportFile), stdout)
	var report doctor.Report
	require.NoError(t, json.Unmarshal([]byte(stdout), &report))
	require.NotEmpty(t, report.Version)
	require.Equal(t, "local", report.Tests[0].Type)

	f.write("secrets/proxy/login", "")
	stdout, _, code = f.run("", "doctor", "-o", "json")
	require.Equal(t, 1, code)
	require.NoError(t, json.Unmarshal([]byte(stdout), &report))
	require.Equal(t, 1, report.Count(providers.FindingFailed))
	_, stderr, code = f.run("", "doctor", "--create", "--yes")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "nothing was created")
}
