package fleettest

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// devReadyLine is the last line that `egressfleet dev` prints at startup. The upgrade test also
// expects it from the released binary.
const devReadyLine = "egressfleet is ready\n"

const (
	// fleetTimeout outlasts the two minutes each that a fleet allows Temporal and its worker to start. On a starved
	// machine, the fleet therefore gives up first, and its error says what it was waiting for.
	fleetTimeout = 6 * time.Minute
	// maxFleetLogBytes limits what a failed test prints of each log file.
	maxFleetLogBytes = 16 << 10
)

// Env is the directory, ports and environment of one installation.
type Env struct {
	API

	Dir         string   // working directory of every command; its bin links to the first Bin
	Bin         string   // where Command finds binaries; that of Main, or else the repository's bin
	InstanceDir string   // directory of the local provider, whose instances are killed at cleanup
	Vars        []string // added to every command's environment; later entries win
	Worker      *Process // the most recently launched worker

	Server *devserver.Server // the most recently started Temporal in memory

	APIPort, MetricsPort, EchoPort int

	temporalAddress string
}

// New returns an Env with a temporary directory and free ports. It starts nothing.
func New(t *testing.T) *Env {
	t.Helper()
	skipIfNotBuilt(t)

	// The programs see their directory without symbolic links, and macOS has one in the temporary directory's path.
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	e := &Env{Dir: dir, APIPort: Port(t), MetricsPort: Port(t), EchoPort: Port(t)}
	e.Bin = cmp.Or(builtPrograms, RepoPath(t, "bin"))
	e.API = NewAPI(t, LocalURL(e.APIPort))
	e.InstanceDir = e.Path("instances")
	require.NoError(t, os.Symlink(e.Bin, e.Path("bin")))
	t.Cleanup(e.killInstances)
	t.Cleanup(e.showLogs)
	return e
}

// showLogs makes a failed test print the end of the logs that a fleet's worker and Temporal have written.
func (e *Env) showLogs() {
	if !e.T.Failed() {
		return
	}
	logs, _ := fs.Glob(os.DirFS(e.Dir), "*/log/*.log") // in state/ or dev/
	for _, name := range logs {
		text, _ := os.ReadFile(e.Path(name))
		e.T.Logf("the end of %s:\n%s", name, text[max(0, len(text)-maxFleetLogBytes):])
	}
}

// Path returns the path of a file in e.Dir.
func (e *Env) Path(name string) string { return filepath.Join(e.Dir, name) }

// Write writes a file in e.Dir and returns its path.
func (e *Env) Write(name, text string) string {
	e.T.Helper()
	require.NoError(e.T, os.WriteFile(e.Path(name), []byte(text), 0o600))
	return e.Path(name)
}

// Read returns the contents of a file in e.Dir.
func (e *Env) Read(name string) string {
	e.T.Helper()
	text, err := os.ReadFile(e.Path(name))
	require.NoError(e.T, err)
	return string(text)
}

// Edit replaces the first occurrence of from in a file in e.Dir, which must have one.
func (e *Env) Edit(name, from, to string) {
	e.T.Helper()
	text := e.Read(name)
	require.Contains(e.T, text, from)
	e.Write(name, strings.Replace(text, from, to, 1))
}

// Exists reports whether e.Dir has a file.
func (e *Env) Exists(name string) bool {
	_, err := os.Stat(e.Path(name))
	return err == nil
}

// Setenv sets a variable for later commands.
func (e *Env) Setenv(name string, value any) {
	e.Vars = append(e.Vars, fmt.Sprintf("%s=%v", name, value))
}

// environ puts e.Bin on PATH, as an installation does. The CLI's advice would otherwise have its path.
func (e *Env) environ() []string {
	path := "PATH=" + e.Bin + string(os.PathListSeparator) + os.Getenv("PATH")
	return slices.Concat(os.Environ(), []string{path}, e.Vars)
}

// Command returns a command that runs a binary from e.Bin.
func (e *Env) Command(name string, args ...string) *exec.Cmd {
	e.T.Helper()
	path := filepath.Join(e.Bin, name)
	require.FileExists(e.T, path, "run this suite through its make target, which builds the binaries")
	cmd := exec.Command(path, args...) //nolint:gosec // arguments come from the test
	cmd.Dir, cmd.Env = e.Dir, e.environ()
	return cmd
}

// TryRun runs a binary from e.Bin and returns its combined output.
func (e *Env) TryRun(name string, args ...string) (string, error) {
	e.T.Helper()
	return e.output(e.Command(name, args...).Args...)
}

// Run is like TryRun but requires success. It repeats a command whose error says that this is safe,
// for at most e.RetryLimit.
func (e *Env) Run(name string, args ...string) string {
	e.T.Helper()
	deadline := time.Now().Add(e.RetryLimit)
	out, err := e.TryRun(name, args...)
	for err != nil && strings.Contains(out, "it is safe to retry") && time.Now().Before(deadline) {
		e.T.Logf("repeating %s %v after: %s", name, args, out)
		out, err = e.TryRun(name, args...)
	}
	require.NoError(e.T, err, "%s %v\n%s", name, args, out)
	return out
}

// output runs a command that is killed if the test ends first.
func (e *Env) output(argv ...string) (string, error) {
	cmd := exec.CommandContext(e.T.Context(), argv[0], argv[1:]...) //nolint:gosec // arguments come from the test
	cmd.Dir, cmd.Env = e.Dir, e.environ()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// StartTemporal starts an in-memory Temporal server and points later commands at it.
func (e *Env) StartTemporal() *devserver.Server {
	e.T.Helper()
	return e.useServer(devserver.Start(e.T.Context()))
}

// StartBareTemporal is like StartTemporal but registers no search attributes.
func (e *Env) StartBareTemporal() *devserver.Server {
	e.T.Helper()
	return e.useServer(devserver.StartBare(e.T.Context()))
}

func (e *Env) useServer(server *devserver.Server, err error) *devserver.Server {
	e.T.Helper()
	require.NoError(e.T, err)
	e.T.Cleanup(func() { _ = server.Stop() })
	e.Server = server
	e.useTemporal(server.Address)
	return server
}

// StartPersistentTemporal is like StartTemporal, but the server can be restarted.
func (e *Env) StartPersistentTemporal() *devserver.Process {
	e.T.Helper()
	server, err := devserver.NewProcess(e.Path("temporal.db"))
	require.NoError(e.T, err)
	require.NoError(e.T, server.Start(e.T.Context()))
	e.T.Cleanup(func() { _ = server.Stop(os.Kill) })
	e.useTemporal(server.Address)
	return server
}

func (e *Env) useTemporal(address string) {
	e.temporalAddress = address
	e.Setenv("TEMPORAL_ADDRESS", address)
	e.Setenv("TEMPORAL_NAMESPACE", client.DefaultNamespace)
}

// DialTemporal connects to the default namespace of the running Temporal server.
func (e *Env) DialTemporal() client.Client {
	e.T.Helper()
	require.NotEmpty(e.T, e.temporalAddress, "start Temporal first")
	c, err := client.DialContext(e.T.Context(), client.Options{HostPort: e.temporalAddress, Logger: devserver.Quiet()})
	require.NoError(e.T, err)
	e.T.Cleanup(c.Close)
	return c
}

// WriteConfig writes worker.yaml with e's ports, followed by extra. The worker will read
// providers.yaml and write the echo target's certificate to echo.pem.
func (e *Env) WriteConfig(installation, extra string) {
	e.T.Helper()
	e.Write("worker.yaml", fmt.Sprintf(`installation: %s
providersFile: %s
api: {port: %d}
metrics: {port: %d}
echo: {port: %d, certificate: %s}
%s`, installation, e.Path("providers.yaml"), e.APIPort, e.MetricsPort, e.EchoPort, e.Path("echo.pem"), extra))
}

// LaunchWorker starts a worker with a configuration file in e.Dir, without waiting for it.
func (e *Env) LaunchWorker(config string) *Process {
	e.T.Helper()
	e.Worker = Start(e.T, e.Command("egressfleet-worker", "--config", e.Path(config)))
	return e.Worker
}

// StartWorker starts a worker with worker.yaml and waits until it and its API are ready.
func (e *Env) StartWorker() {
	e.T.Helper()
	metrics := NewAPI(e.T, LocalURL(e.MetricsPort))
	e.LaunchWorker("worker.yaml").WaitUntil(func() bool { return metrics.Ready() && e.Ready() })
}

// ConfigureDev gives `egressfleet dev` free ports and the state directory e.Path("dev").
func (e *Env) ConfigureDev() {
	e.T.Helper()
	temporalPort := Port(e.T)
	e.temporalAddress = fmt.Sprintf("127.0.0.1:%d", temporalPort)
	e.InstanceDir = e.Path("dev/instances")
	e.Setenv("EGRESSFLEET_DEV_DIR", e.Path("dev"))
	for name, port := range map[string]int{
		"API": e.APIPort, "METRICS": e.MetricsPort, "ECHO": e.EchoPort, "TEMPORAL": temporalPort, "UI": Port(e.T),
		"GATEWAY": Port(e.T),
	} {
		e.Setenv("EGRESSFLEET_"+name+"_PORT", port)
	}
}

// StartDev runs `egressfleet dev`, as `make run` does, and waits until its proxies are running.
func (e *Env) StartDev(args ...string) *Process {
	e.T.Helper()
	return e.StartFleet(append([]string{"dev"}, args...)...)
}

// StartFleet runs `egressfleet dev` or `egressfleet up`, and waits until it is ready.
func (e *Env) StartFleet(args ...string) *Process {
	e.T.Helper()
	dev := Start(e.T, e.Command("egressfleet", args...))
	e.T.Cleanup(func() { _ = dev.Stop(os.Interrupt) }) // lets it stop its children
	dev.waitUntil(fleetTimeout, func() bool { return strings.Contains(dev.Log.String(), devReadyLine) })
	return dev
}
