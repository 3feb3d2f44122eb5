//go:build tools

package runbooks_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// exitMarker precedes the exit status that the shell prints after each block.
const exitMarker = "egressfleet: block exit status "

var portPattern = regexp.MustCompile(`(:|port"?: )([0-9]{4,5})\b`)

// session is a long-lived shell that runs runbook blocks against an unconfigured Temporal
// server.
type session struct {
	t         *testing.T
	dir, root string
	server    *devserver.Server
	ports     map[string]string // documented port to actual port
	in        io.Writer
	lines     <-chan string // standard output; closed when the shell exits
	log       output.Log    // all output, including the workers'
	blocks    int
}

func newSession(t *testing.T) *session {
	t.Helper()
	root, err := devserver.Root()
	require.NoError(t, err)
	s := &session{t: t, dir: t.TempDir(), root: root}
	for _, name := range []string{"worker", "starter", "temporal"} {
		require.FileExists(t, filepath.Join(root, "bin", name), "`make test-runbooks` builds it")
	}
	require.NoError(t, os.Symlink(filepath.Join(root, "bin"), s.path("bin")))
	s.server, err = devserver.StartBare(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.server.Stop() })
	_, temporal, _ := strings.Cut(s.server.Address, ":")
	s.ports = map[string]string{"7233": temporal}
	s.open()
	return s
}

// open starts the shell. It and its children are killed when the test ends.
func (s *session) open() {
	s.t.Helper()
	cmd := exec.Command("bash", "-uo", "pipefail") //nolint:noctx // it ends with the test
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = s.dir, &s.log, &syscall.SysProcAttr{Setpgid: true}
	for _, entry := range os.Environ() {
		if !strings.HasPrefix(entry, "TEMPORAL_") && !strings.HasPrefix(entry, "EGRESSFLEET_") {
			cmd.Env = append(cmd.Env, entry)
		}
	}
	in, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	lines := make(chan string)
	s.in, s.lines = in, lines
	stop := make(chan struct{})
	go forwardLines(stdout, lines, stop)
	s.t.Cleanup(func() {
		close(stop)
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		for _, pid := range s.instances() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		if s.t.Failed() {
			s.t.Logf("shell output:\n%s", s.log.String())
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

func (s *session) path(name string) string { return filepath.Join(s.dir, name) }

func (s *session) send(line string) {
	s.t.Helper()
	_, err := io.WriteString(s.in, line+"\n")
	require.NoError(s.t, err)
}

// block returns the page's block containing substr, with its ports replaced by free ones. ports
// must list exactly the ports in the block.
func (s *session) block(page, substr string, ports ...string) string {
	s.t.Helper()
	block := typed(s.t, s.root, page, substr)
	var documented []string
	for _, found := range portPattern.FindAllStringSubmatch(block, -1) {
		documented = append(documented, found[2])
	}
	slices.Sort(documented)
	require.ElementsMatch(s.t, ports, slices.Compact(documented), "ports in\n%s", block)
	return portPattern.ReplaceAllStringFunc(block, func(found string) string {
		i := strings.LastIndexAny(found, ": ") + 1
		return found[:i] + s.port(found[i:])
	})
}

// port returns the free port that replaces a documented one.
func (s *session) port(documented string) string {
	s.t.Helper()
	if s.ports[documented] == "" {
		s.ports[documented] = strconv.Itoa(port(s.t))
	}
	return s.ports[documented]
}

// mustRun runs a block that must succeed. Its variables stay set for later blocks.
func (s *session) mustRun(block string) string {
	s.t.Helper()
	out, code := s.run("set -e\n. ./%s </dev/null\nset +e\nprintf '\\n"+exitMarker+"%%d\\n' 0", block)
	require.Zero(s.t, code, block)
	return out
}

// tryRun runs a block in a subshell and reports whether it succeeded.
func (s *session) tryRun(block string) (string, bool) {
	s.t.Helper()
	out, code := s.run("(set -e; . ./%s) </dev/null; printf '\\n"+exitMarker+"%%d\\n' $?", block)
	return out, code == 0
}

// run sources the block from a file, so that its commands cannot consume the shell's input.
func (s *session) run(format, block string) (string, int) {
	s.t.Helper()
	s.blocks++
	name := fmt.Sprintf("block-%d", s.blocks)
	require.NoError(s.t, os.WriteFile(s.path(name), []byte(block), 0o600))
	s.send(fmt.Sprintf(format, name))
	deadline := time.After(soon)
	for out := ""; ; {
		select {
		case line, ok := <-s.lines:
			require.True(s.t, ok, "the shell exited\n%s", block)
			if number, ok := strings.CutPrefix(strings.TrimSpace(line), exitMarker); ok {
				code, err := strconv.Atoi(number)
				require.NoError(s.t, err)
				return strings.TrimSpace(out), code
			}
			out += line
			_, _ = s.log.Write([]byte(line))
		case <-deadline:
			require.Fail(s.t, "block timed out", block)
		}
	}
}
