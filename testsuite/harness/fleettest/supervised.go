package fleettest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// The programs that "up" supervises.
const (
	TemporalProgram = "temporal"
	WorkerProgram   = "egressfleet-worker"
)

// Supervised is a fleet folder whose programs a test can replace, and whose processes it can signal.
type Supervised struct {
	Folder
	Up       *Process
	programs string // the directory of the real programs
}

// NewSupervised returns a folder on the provider local. It starts nothing.
func NewSupervised(t *testing.T) *Supervised {
	t.Helper()
	return NewSupervisedOf(t, "--provider", "local")
}

// NewSupervisedOf is like NewSupervised, but passes initArgs to "init".
func NewSupervisedOf(t *testing.T, initArgs ...string) *Supervised {
	t.Helper()
	f := &Supervised{Folder: NewFolder(t, initArgs...)}
	f.InstallRelease(Programs())
	return f
}

// InstallRelease installs the programs of a directory, over any earlier ones.
func (f *Supervised) InstallRelease(programs string) {
	f.T.Helper()
	if f.programs == "" {
		dir, err := os.MkdirTemp(Programs(), "release-") // a hard link needs the same file system
		require.NoError(f.T, err)
		f.Bin = dir
	}
	f.programs = programs
	// The CLI looks for the other programs beside its own file, so a symbolic link would not do.
	cli := filepath.Join(f.Bin, "egressfleet")
	require.NoError(f.T, os.RemoveAll(cli))
	require.NoError(f.T, os.Link(filepath.Join(programs, "egressfleet"), cli))
	f.Install(TemporalProgram, "")
	f.Install(WorkerProgram, "")
}

// Install replaces a program with a script that runs first, and then the real program. A server notes its process ID.
func (f *Supervised) Install(name, first string) {
	f.T.Helper()
	const format = "#!/bin/sh\ncase $1 in server|fleet-server|--config)\n%s\necho $$ >'%s';; esac\nexec '%s' \"$@\"\n"
	script := fmt.Sprintf(format, first, f.Path(name+".pid"), filepath.Join(f.programs, name))
	path := filepath.Join(f.Bin, name)
	require.NoError(f.T, program.WriteExecutable(path+".new", script))
	require.NoError(f.T, os.Rename(path+".new", path))
}

// Start runs "up", and waits until it is ready.
func (f *Supervised) Start() { f.Up = f.StartFleet("up") }

// StartAgain waits only for the start, because the Pool may not become ready.
func (f *Supervised) StartAgain() {
	f.T.Helper()
	f.Up = Start(f.T, f.Command("egressfleet", "up"))
	up := f.Up
	f.T.Cleanup(func() { _ = up.Stop(os.Interrupt) })
	f.WaitOutput("Gateway ")
}

// Stop interrupts "up", if it is running.
func (f *Supervised) Stop() {
	f.T.Helper()
	if f.Up.Running() {
		f.Up.Interrupt()
	}
}

// PID returns the ID of the latest process of a program.
func (f *Supervised) PID(program string) int {
	f.T.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(f.Read(program + ".pid")))
	require.NoError(f.T, err)
	return pid
}

// WaitOutput waits until "up" has printed text.
func (f *Supervised) WaitOutput(text string) {
	f.T.Helper()
	f.Up.WaitUntil(func() bool { return strings.Contains(f.Up.Log.String(), text) })
}

// ExpectOutput runs action, and waits until "up" has printed text once more.
func (f *Supervised) ExpectOutput(text string, action func()) {
	f.T.Helper()
	before := strings.Count(f.Up.Log.String(), text)
	action()
	f.Up.WaitUntil(func() bool { return strings.Count(f.Up.Log.String(), text) > before })
}

// Signal sends a signal to the latest process of a program.
func (f *Supervised) Signal(program string, signal syscall.Signal) {
	f.T.Helper()
	require.NoError(f.T, syscall.Kill(f.PID(program), signal))
}

// KillTemporal kills Temporal, and waits until "up" has started it again.
func (f *Supervised) KillTemporal() {
	f.T.Helper()
	f.ExpectOutput("Temporal is running again", func() { f.Signal(TemporalProgram, syscall.SIGKILL) })
}

// EditSettings edits egressfleet.yaml, and waits until "up" has printed report.
func (f *Supervised) EditSettings(from, to, report string) {
	f.T.Helper()
	f.ExpectOutput(report, func() { f.Edit("egressfleet.yaml", from, to) })
}

// StickyURL returns the proxy URL for a sticky id. It may be followed by further keys.
func (f *Supervised) StickyURL(id, token string) string {
	return strings.Replace(f.PoolURL(token), "pool-default", "pool-default,session-"+id, 1)
}

// StickyIDs is the number of ids that StickyExits uses.
const StickyIDs = 12

// StickyExits makes one request with each sticky id, and returns the addresses that the site saw.
func (f *Supervised) StickyExits(site *httptest.Server) (exits []string) {
	f.T.Helper()
	for id := range StickyIDs {
		page := FetchSite(f.T, f.StickyURL(fmt.Sprint(id), f.Read("token")), site)
		exit, _, err := net.SplitHostPort(strings.TrimPrefix(page, "hello "))
		require.NoError(f.T, err)
		exits = append(exits, exit)
	}
	return exits
}

// RequestsOf returns the number of a token's requests in the statistics.
func (f *Supervised) RequestsOf(token string) int {
	f.T.Helper()
	body := f.GetAsAdmin("http://" + f.GatewayAddress + "/v1/sites")
	var statistics v1.Statistics
	require.NoError(f.T, json.Unmarshal([]byte(body), &statistics), "%s", body)
	for _, traffic := range statistics.Tokens {
		if traffic.Name == token {
			return int(traffic.Requests)
		}
	}
	return 0
}
