//go:build tools && linux

package snippets

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
)

// Variables passed to the re-executed test binary.
const (
	isolatedEnv = "SNIPPETS_ISOLATED" // set inside the namespaces
	modulesEnv  = "SNIPPETS_NODE"     // directory that contains node_modules
)

// The snippets request siteName, which resolves to siteAddress. It is not 127.0.0.1, for which
// clients may bypass the proxy.
const siteName, siteAddress = "example.com", "127.0.0.2"

// TestMain runs the tests in new namespaces, so that snippets cannot reach the network, the
// ports of `make run` are free, and no process outlives the run.
func TestMain(m *testing.M) {
	if os.Getenv(isolatedEnv) != "" {
		os.Exit(m.Run())
	}
	code, err := isolate()
	if err != nil {
		fmt.Fprintln(os.Stderr, "snippets:", err)
		code = 1
	}
	os.Exit(code)
}

// initScript remains PID 1 to reap orphans.
const initScript = `ip link set lo up
mount --bind "$1" /etc/hosts
mount -t tmpfs tmpfs /dev/shm
shift
code=0; "$@" || code=$?; exit $code`

func isolate() (int, error) {
	if os.Getuid() != 0 {
		return 0, errors.New("namespaces need root")
	}
	dir, err := os.MkdirTemp("", "egressfleet-snippets-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	hosts := filepath.Join(dir, "hosts")
	text := "127.0.0.1 localhost\n" + siteAddress + " " + siteName + "\n"
	// Squid reads the file after dropping root.
	if err := os.WriteFile(hosts, []byte(text), 0o644); err != nil {
		return 0, err
	}
	if err := crawler.InstallNodeModules(context.Background(), dir); err != nil { // the only use of the network
		return 0, err
	}
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	args := append([]string{
		"--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc", "--propagation", "private",
		"sh", "-ec", initScript, "sh", hosts, self,
	}, os.Args[1:]...)
	cmd := exec.Command("unshare", args...)
	cmd.Env = append(os.Environ(), isolatedEnv+"=1", modulesEnv+"="+dir, "TMPDIR="+dir)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = cmd.Run()
	if exitErr, ok := errors.AsType[*exec.ExitError](err); ok {
		return exitErr.ExitCode(), nil
	}
	return 0, err
}
