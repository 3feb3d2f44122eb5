package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	temporalProgram = "temporal"
	workerProgram   = "egressfleet-worker"
)

// supervisedFleet is a fleet folder whose programs a test can replace, and whose processes it can signal.
type supervisedFleet struct {
	folderFixture
	up       *fleettest.Process
	programs string // the directory of the real programs
}

func newSupervisedFleet(t *testing.T) *supervisedFleet {
	t.Helper()
	return newSupervisedFleetOf(t, "--provider", "local")
}

func newSupervisedFleetOf(t *testing.T, initArgs ...string) *supervisedFleet {
	t.Helper()
	f := &supervisedFleet{folderFixture: newFolderFixture(t, initArgs...)}
	f.installRelease(bin)
	return f
}

// installRelease installs the programs of a directory, over any earlier ones.
func (f *supervisedFleet) installRelease(programs string) {
	f.T.Helper()
	if f.programs == "" {
		dir, err := os.MkdirTemp(bin, "release-") // a hard link needs the same file system
		require.NoError(f.T, err)
		f.Bin = dir
	}
	f.programs = programs
	// The CLI looks for the other programs beside its own file, so a symbolic link would not do.
	cli := filepath.Join(f.Bin, "starter")
	require.NoError(f.T, os.RemoveAll(cli))
	require.NoError(f.T, os.Link(filepath.Join(programs, "egressfleet"), cli))
	f.install(temporalProgram, "")
	f.install(workerProgram, "")
}

// install replaces a program with a script that runs first, and then the real program. A server notes its process ID.
func (f *supervisedFleet) install(program, first string) {
	f.T.Helper()
	script := fmt.Sprintf("#!/bin/sh\ncase $1 in server|--config)\n%s\necho $$ >'%s';; esac\nexec '%s' \"$@\"\n",
		first, f.Path(program+".pid"), filepath.Join(f.programs, program))
	path := filepath.Join(f.Bin, program)
	require.NoError(f.T, os.WriteFile(path+".new", []byte(script), 0o700))
	require.NoError(f.T, os.Rename(path+".new", path))
}

func (f *supervisedFleet) start() { f.up = f.StartFleet("up") }

func (f *supervisedFleet) stop() {
	f.T.Helper()
	if f.up.Running() {
		f.up.Interrupt()
	}
}

// pid returns the ID of the latest process of a program.
func (f *supervisedFleet) pid(program string) int {
	f.T.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(f.Read(program + ".pid")))
	require.NoError(f.T, err)
	return pid
}

// expectOutput runs action, and waits until "up" has printed text once more.
func (f *supervisedFleet) expectOutput(text string, action func()) {
	f.T.Helper()
	before := strings.Count(f.up.Log.String(), text)
	action()
	f.up.WaitUntil(func() bool { return strings.Count(f.up.Log.String(), text) > before })
}

func (f *supervisedFleet) signal(program string, signal syscall.Signal) {
	f.T.Helper()
	require.NoError(f.T, syscall.Kill(f.pid(program), signal))
}

func (f *supervisedFleet) killTemporal() {
	f.T.Helper()
	f.expectOutput("Temporal is running again", func() { f.signal(temporalProgram, syscall.SIGKILL) })
}

func (f *supervisedFleet) editSettings(from, to, report string) {
	f.T.Helper()
	f.expectOutput(report, func() { f.edit("egressfleet.yaml", from, to) })
}

// stickyURL returns the proxy URL for a sticky id. It may be followed by further keys.
func (f *supervisedFleet) stickyURL(id, token string) string {
	return strings.Replace(f.poolURL(token), "pool-default", "pool-default,session-"+id, 1)
}

// requestsOf returns the number of a token's requests in the statistics.
func (f *supervisedFleet) requestsOf(token string) int {
	f.T.Helper()
	body := f.getAsAdmin("http://" + f.gateway + "/v1/sites")
	var statistics v1.Statistics
	require.NoError(f.T, json.Unmarshal([]byte(body), &statistics), "%s", body)
	for _, traffic := range statistics.Tokens {
		if traffic.Name == token {
			return int(traffic.Requests)
		}
	}
	return 0
}
