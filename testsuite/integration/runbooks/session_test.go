//go:build tools

package runbooks_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.temporal.io/sdk/client"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// exitMarker precedes the exit status that the shell prints after each block.
const exitMarker = "egressfleet: block exit status "

var portPattern = regexp.MustCompile(`(:|port"?: )([0-9]{4,5})\b`)

// session is a long-lived shell that runs runbook blocks against an unconfigured Temporal
// server.
type session struct {
	*fleettest.Env
	temporal client.Client
	ports    map[string]string // documented port to actual port
	in       io.Writer
	lines    <-chan string // standard output; closed when the shell exits
	log      output.Log    // all output, including the workers'
	blocks   int
}

func newSession(t *testing.T) *session {
	t.Helper()
	s := &session{Env: fleettest.New(t)}
	_, temporalPort, _ := strings.Cut(s.StartBareTemporal().Address, ":")
	s.temporal = s.DialTemporal()
	s.ports = map[string]string{"7233": temporalPort}
	s.open()
	return s
}

// open starts the shell. It and its children are killed when the test ends.
func (s *session) open() {
	s.T.Helper()
	cmd := exec.Command("bash", "-uo", "pipefail")
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = s.Dir, &s.log, &syscall.SysProcAttr{Setpgid: true}
	for _, entry := range os.Environ() {
		if !strings.HasPrefix(entry, "TEMPORAL_") && !strings.HasPrefix(entry, "EGRESSFLEET_") {
			cmd.Env = append(cmd.Env, entry)
		}
	}
	cmd.Env = append(cmd.Env, "PATH="+s.Bin+":"+os.Getenv("PATH"))
	in, err := cmd.StdinPipe()
	require.NoError(s.T, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(s.T, err)
	require.NoError(s.T, cmd.Start())
	lines := make(chan string)
	s.in, s.lines = in, lines
	stop := make(chan struct{})
	go forwardLines(stdout, lines, stop)
	s.T.Cleanup(func() {
		close(stop)
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		for _, pid := range s.instances() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		if s.T.Failed() {
			s.T.Logf("shell output:\n%s", s.log.String())
		}
	})
	s.send(`trap 'printf "\n` + exitMarker + `%d\n" $?' EXIT`)
}

// forwardLines sends lines until EOF or until stop is closed.
func forwardLines(from io.Reader, to chan<- string, stop <-chan struct{}) {
	defer close(to)
	for r := bufio.NewReader(from); ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		select {
		case to <- line:
		case <-stop:
			return
		}
	}
}

func (s *session) send(line string) {
	s.T.Helper()
	_, err := io.WriteString(s.in, line+"\n")
	require.NoError(s.T, err)
}

// block returns the page's block containing substr, with its ports replaced by free ones. ports
// must list exactly the ports in the block.
func (s *session) block(page, substr string, ports ...string) string {
	s.T.Helper()
	block := fleettest.ShellBlock(s.T, page, substr)
	var documented []string
	for _, found := range portPattern.FindAllStringSubmatch(block, -1) {
		documented = append(documented, found[2])
	}
	slices.Sort(documented)
	require.ElementsMatch(s.T, ports, slices.Compact(documented), "ports in\n%s", block)
	return portPattern.ReplaceAllStringFunc(block, func(found string) string {
		i := strings.LastIndexAny(found, ": ") + 1
		return found[:i] + s.port(found[i:])
	})
}

// port returns the free port that replaces a documented one.
func (s *session) port(documented string) string {
	s.T.Helper()
	if s.ports[documented] == "" {
		s.ports[documented] = strconv.Itoa(fleettest.Port(s.T))
	}
	return s.ports[documented]
}

// mustRun runs a block that must succeed. Its variables stay set for later blocks.
func (s *session) mustRun(block string) string {
	s.T.Helper()
	out, code := s.run("set -e\n. '%s' </dev/null\nset +e\nprintf '\\n"+exitMarker+"%%d\\n' 0", block)
	require.Zero(s.T, code, block)
	return out
}

// tryRun runs a block in a subshell and reports whether it succeeded.
func (s *session) tryRun(block string) (string, bool) {
	s.T.Helper()
	out, code := s.run("(set -e; . '%s') </dev/null; printf '\\n"+exitMarker+"%%d\\n' $?", block)
	return out, code == 0
}

// run sources the block from a file, so that its commands cannot consume the shell's input.
func (s *session) run(format, block string) (string, int) {
	s.T.Helper()
	s.blocks++
	name := fmt.Sprintf("block-%d", s.blocks)
	s.send(fmt.Sprintf(format, s.Write(name, block))) // by its full path, because a block may change the directory
	deadline := time.After(fleettest.Timeout)
	for out := ""; ; {
		select {
		case line, ok := <-s.lines:
			require.True(s.T, ok, "the shell exited\n%s", block)
			if number, ok := strings.CutPrefix(strings.TrimSpace(line), exitMarker); ok {
				code, err := strconv.Atoi(number)
				require.NoError(s.T, err)
				return strings.TrimSpace(out), code
			}
			out += line
			_, _ = s.log.Write([]byte(line))
		case <-deadline:
			require.Fail(s.T, "block timed out", block)
		}
	}
}
