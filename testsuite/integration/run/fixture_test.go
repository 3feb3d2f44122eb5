//go:build tools

package run

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// folder is a fleet folder that init wrote. Only variables change its ports.
type folder struct {
	*fleettest.Env
	runs int
}

func newFolder(t *testing.T) *folder {
	t.Helper()
	f := &folder{Env: fleettest.New(t)}
	f.ConfigureDev()
	t.Cleanup(func() { // also stops a host that a failed test has left
		down := f.Command("egressfleet", "down")
		_ = down.Run()
	})
	return f
}

// subtest gives test a view of f whose helpers fail only the subtest.
func (f *folder) subtest(name string, test func(t *testing.T, f *folder)) {
	f.T.Run(name, func(t *testing.T) {
		env := *f.Env
		env.T = t
		env.Vars = slices.Clone(env.Vars)
		view := &folder{Env: &env, runs: f.runs}
		defer func() { f.runs = view.runs }()
		test(t, view)
	})
}

// summary is the part of the file of --summary that the tests read.
type summary struct {
	ExitCode                  int
	CommandExitCode           *int
	Error                     string
	CutShortBy                string
	Direct                    []struct{ Program, Address string }
	Shortfall                 string
	ServedPages, RefusedPages int
	Served, Lost              int
	Missing                   struct {
		Pages, ByFleet int
		Causes         map[string]int
		Incomplete     []string
	}
	Total      traffic
	Sites      []traffic
	Incomplete bool
	Cost       struct {
		Total     map[string]float64
		Instances int
	}
	Warnings []string

	StartedAt, CrawlBeganAt time.Time
}

type traffic struct {
	Name               string
	Requests, FromDisk int
	Failures, Refusals map[string]int
}

// started is a run in the background, in a session of its own and without a terminal.
type started struct {
	*fleettest.Process
	folder      *folder
	pid         int
	summaryFile string
	missingFile string
	stdin       io.WriteCloser
}

// start takes the arguments that follow "run".
func (f *folder) start(args ...string) *started {
	f.T.Helper()
	f.runs++
	r := &started{folder: f, summaryFile: fmt.Sprintf("summary-%d.json", f.runs)}
	r.missingFile = fmt.Sprintf("missing-%d.jsonl", f.runs)
	files := []string{"run", "--summary", r.summaryFile, "--missing", r.missingFile}
	cmd := f.Command("egressfleet", append(files, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var err error
	r.stdin, err = cmd.StdinPipe()
	require.NoError(f.T, err)
	r.Process = fleettest.Start(f.T, cmd)
	r.pid = cmd.Process.Pid
	return r
}

// startShell starts a run whose command reads its commands from the test, and waits until that runs.
func (f *folder) startShell(flags ...string) *started {
	f.T.Helper()
	r := f.start(slices.Concat(flags, []string{"--no-proxy", "", "--", "bash"})...)
	r.ask("true")
	return r
}

// ask returns the output of a command in the shell of startShell.
func (r *started) ask(command string) string {
	r.folder.T.Helper()
	from := len(r.Log.String())
	_, err := fmt.Fprintf(r.stdin, "echo '<<<'; %s; echo '>>>'\n", command)
	require.NoError(r.folder.T, err)
	r.WaitUntil(func() bool { return strings.Contains(r.Log.String()[from:], ">>>") })
	_, answer, _ := strings.Cut(r.Log.String()[from:], "<<<")
	answer, _, _ = strings.Cut(answer, ">>>")
	return strings.TrimSpace(ownLine.ReplaceAllString(answer, ""))
}

var ownLine = regexp.MustCompile(`egressfleet: .*\n`)

func (r *started) awaitOutput(text string) {
	r.folder.T.Helper()
	r.WaitUntil(func() bool { return strings.Contains(r.Log.String(), text) })
}

// end closes the command's input, and requires the run to exit with a code.
func (r *started) end(wantCode int) summary {
	r.folder.T.Helper()
	_ = r.stdin.Close()
	return r.awaitExit(wantCode)
}

func (r *started) awaitExit(wantCode int) (s summary) {
	t := r.folder.T
	t.Helper()
	s = r.await()
	require.Equal(t, wantCode, s.ExitCode)
	return s
}

// await requires only that the run exits with the code in its summary.
func (r *started) await() (s summary) {
	t := r.folder.T
	t.Helper()
	code := fleettest.ExitCode(t, r.Wait())
	require.NoError(t, json.Unmarshal([]byte(r.folder.Read(r.summaryFile)), &s))
	require.Equal(t, code, s.ExitCode)
	return s
}

// endWithoutPages is like end, for a run in which all goes well, except that the command gets no page.
func (r *started) endWithoutPages() summary {
	r.folder.T.Helper()
	s := r.end(123)
	require.Contains(r.folder.T, r.Log.String(), fleettest.NoPageServed)
	return s
}

// killWorker kills the worker of the folder's "up" or host, and any that it is replacing.
func (f *folder) killWorker() {
	f.T.Helper()
	fleettest.Eventually(f.T, func() (hasKilled bool) {
		for _, pid := range descendants(f.supervisor()) {
			command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			if strings.Contains(string(command), fleettest.WorkerProgram+"\x00--config") {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
				hasKilled = true
			}
		}
		return hasKilled
	})
}

// supervisor returns the process of the folder's "up" or host.
func (f *folder) supervisor() int {
	f.T.Helper()
	var running struct{ PID int }
	require.NoError(f.T, json.Unmarshal([]byte(f.Read("state/running.json")), &running))
	return running.PID
}

// cloudFolder is a folder on a fake of Hetzner, whose guests are proxies.
type cloudFolder struct {
	*folder
	cloud *hcloudfake.Server
	site  *httptest.Server // also the health target

	mu      sync.Mutex
	created int      // servers, by the cloud's own count
	paths   []string // that the site was asked for
}

func newCloudFolder(t *testing.T, opts hcloudfake.Options) *cloudFolder {
	t.Helper()
	f := new(cloudFolder)
	opts.Observe = func(e hcloudfake.Exchange) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if e.Request.Method == http.MethodPost && e.Request.URL.Path == "/v1/servers" && e.Status == http.StatusCreated {
			f.created++
		}
	}
	f.cloud = guest.Hetzner(t, opts)
	f.site = httptest.NewTLSServer(http.HandlerFunc(f.serve))
	t.Cleanup(f.site.Close)
	f.folder = newFolder(t)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true) // the site is on loopback
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.site.Certificate().Raw})
	f.Setenv("SSL_CERT_FILE", f.Write("site.pem", string(certificate)))
	f.Run("egressfleet", "init", "--provider", "hetzner", "--agent", "ShopBot",
		"--health-target", f.site.Listener.Addr().String())
	f.Edit("providers.yaml", "credentialsFile: CHANGE-ME",
		"endpoint: "+f.cloud.URL+"\n      credentialsFile: "+f.cloud.TokenFile)
	return f
}

// serve answers with the client's address. To this machine's own requests it gives one that is reserved for
// documentation, as a health target would.
func (f *cloudFolder) serve(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	f.paths = append(f.paths, r.URL.Path)
	f.mu.Unlock()
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	switch {
	case r.URL.Path == "/robots.txt":
		w.WriteHeader(http.StatusNotFound)
	case r.URL.Path == "/overloaded":
		w.Header().Set("Retry-After", "600")
		w.WriteHeader(http.StatusTooManyRequests)
	case r.URL.Path == "/large":
		_, _ = w.Write(make([]byte, 1<<20))
	case host == "127.0.0.1":
		_, _ = io.WriteString(w, "203.0.113.7")
	default:
		_, _ = io.WriteString(w, host)
	}
}

func (f *cloudFolder) wasAskedFor(path string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.paths, path)
}

func (f *cloudFolder) serversCreated() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.created
}

func (f *cloudFolder) servers() []string {
	names := slices.DeleteFunc(f.cloud.Resources(), func(r string) bool { return !strings.HasPrefix(r, "server ") })
	slices.Sort(names)
	return names
}

// requireProxied requires a request of r's command to reach the site from one of the cloud's servers.
func (f *cloudFolder) requireProxied(r *started) {
	f.T.Helper()
	exit := r.ask("curl -sS " + f.site.URL + "/page")
	require.Contains(f.T, fmt.Sprint(f.cloud.Running()), exit)
	require.NotEmpty(f.T, exit)
}

// requireNothingLeft requires that the cloud has had servers, and has nothing now.
func (f *cloudFolder) requireNothingLeft() {
	f.T.Helper()
	require.Positive(f.T, f.serversCreated())
	require.Empty(f.T, f.cloud.Resources())
	require.False(f.T, f.Exists("state/temporal.db"))
	require.False(f.T, f.Exists("state/before-run"))
	require.False(f.T, fleettest.Listening(fmt.Sprint("127.0.0.1:", f.APIPort)), "the fleet is still running")
}
