package local_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

const (
	providerName = "here"
	installation = "test"

	waitTimeout = 20 * time.Second // generous, for loaded machines
	tick        = 20 * time.Millisecond
)

// fixture is a provider in a temporary directory. Its cleanup deletes every instance and checks
// that no process or file remains.
type fixture struct {
	*testing.T
	providers.Provider
	dir string
	cfg local.Config
}

func newFixture(t *testing.T, mutate ...func(*local.Config)) *fixture {
	t.Helper()
	cfg := local.Config{Dir: t.TempDir()}
	for _, c := range mutate {
		c(&cfg)
	}
	l := &fixture{T: t, dir: cfg.Dir, cfg: cfg}
	l.Provider = l.reopen()
	t.Cleanup(l.cleanUp)
	return l
}

// reserveRange returns the first three octets of a loopback /24 that no other test on this
// machine is given. A reserved port number serves as the lock.
func reserveRange() string {
	n, err := ports.Take()
	if err != nil {
		panic(err)
	}
	return fmt.Sprintf("127.%d.%d", n/256, n%256)
}

func withRange(cidr string) func(*local.Config) {
	return func(cfg *local.Config) { cfg.AddressRange = cidr }
}

func withSingleAddress(cfg *local.Config) { cfg.AddressRange = "127.0.0.1/32" }

// reopen returns a new provider on the same directory, as after a restart.
func (l *fixture) reopen() providers.Provider {
	l.Helper()
	p, err := local.New(l.Context(), providerName, installation, l.cfg)
	require.NoError(l, err)
	return p
}

func (l *fixture) cleanUp() {
	ctx := context.WithoutCancel(l.Context())
	for _, name := range l.instanceDirs() {
		log, _ := os.ReadFile(l.path(name, "log"))
		require.NotContains(l, string(log), "DATA RACE", "in the process of %s", name)
		require.NoError(l, l.Delete(ctx, "local/"+name))
	}
	require.Empty(l, l.instanceDirs())
	require.Empty(l, l.files())
	require.Empty(l, l.processes())
}

// root returns the instances directory.
func (l *fixture) root() string { return filepath.Join(l.dir, providerName, "instances") }

func (l *fixture) path(name, file string) string { return filepath.Join(l.root(), name, file) }

func (l *fixture) instanceDirs() []string {
	entries, _ := os.ReadDir(l.root())
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// files lists every file below dir.
func (l *fixture) files() []string {
	var files []string
	_ = filepath.WalkDir(l.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return nil
	})
	return files
}

// processes returns the PIDs of the fixture's instances.
func (l *fixture) processes() []int {
	l.Helper()
	return l.processesIn(l.root())
}

// processesIn returns the PIDs of the instances under dir, matched by command line.
func (l *fixture) processesIn(dir string) []int {
	l.Helper()
	out, err := exec.Command("pgrep", "-f", "--", "--dir "+dir).Output()
	if exit := new(exec.ExitError); err != nil {
		require.ErrorAs(l, err, &exit)
		require.Equal(l, 1, exit.ExitCode(), "pgrep failed")
	}
	var pids []int
	for text := range strings.FieldsSeq(string(out)) {
		pid, err := strconv.Atoi(text)
		require.NoError(l, err)
		pids = append(pids, pid)
	}
	return pids
}

func (l *fixture) create(req providers.CreateRequest) string {
	l.Helper()
	id, err := l.Create(l.Context(), req)
	require.NoError(l, err)
	return id
}

func (l *fixture) get(id string) providers.Instance {
	l.Helper()
	found, err := l.Get(l.Context(), id)
	require.NoError(l, err)
	return *found
}

func (l *fixture) createRunning(uid string) providers.Instance {
	l.Helper()
	found := l.get(l.create(request(uid)))
	require.Equal(l, providers.StateRunning, found.State)
	return found
}

func (l *fixture) inventory() providers.Inventory {
	l.Helper()
	lister, ok := providers.As[providers.Inventorier](l.Provider)
	require.True(l, ok)
	inventory, err := lister.Inventory(l.Context())
	require.NoError(l, err)
	return inventory
}

func (l *fixture) check(ctx context.Context) providers.TargetStatus {
	l.Helper()
	checker, ok := providers.As[providers.Checker](l.Provider)
	require.True(l, ok)
	status := checker.Check(ctx)
	require.Len(l, status, 1)
	return status[0]
}

// pid returns the PID in an instance's alive file.
func (l *fixture) pid(name string) int {
	l.Helper()
	alive, err := os.ReadFile(l.path(name, "alive"))
	require.NoError(l, err)
	line, _, _ := bytes.Cut(alive, []byte("\n"))
	pid, err := strconv.Atoi(strings.TrimPrefix(string(line), "pid "))
	require.NoError(l, err)
	return pid
}

// kill sends SIGKILL to an instance and waits until it is Stopped.
func (l *fixture) kill(name string) {
	l.Helper()
	require.NoError(l, syscall.Kill(l.pid(name), syscall.SIGKILL))
	require.Eventually(l, func() bool {
		return l.get("local/"+name).State == providers.StateStopped
	}, waitTimeout, tick)
}

// writeRecord simulates a Create that was interrupted after writing the record.
func (l *fixture) writeRecord(req providers.CreateRequest, mutate ...func(map[string]any)) {
	l.Helper()
	now := time.Now().UTC().Format(time.RFC3339Nano)
	rec := map[string]any{
		"version": 1, "name": req.Name, "address": reserveRange() + ".1", "port": req.Port, "createdAt": now, "startingAt": now,
		"marks": map[string]string{
			"proxy-operator-managed": "true", "proxy-operator-uid": req.UID,
			"proxy-operator-installation": req.Installation, "proxy-operator-owner": req.Owner,
			"proxy-operator-spec": req.SpecMark,
		},
	}
	for _, c := range mutate {
		c(rec)
	}
	data, err := json.Marshal(rec)
	require.NoError(l, err)
	require.NoError(l, os.MkdirAll(filepath.Join(l.root(), req.Name), 0o700))
	require.NoError(l, os.WriteFile(l.path(req.Name, "record.json"), data, 0o600))
}

func withAddress(address string) func(map[string]any) {
	return func(rec map[string]any) { rec["address"] = address }
}

// withOldStart backdates a record beyond the start window.
func withOldStart(rec map[string]any) {
	rec["startingAt"] = time.Now().Add(-time.Hour).UTC().Format(time.RFC3339Nano)
}

// proxyClient returns an HTTP client that uses i as its proxy.
func proxyClient(t *testing.T, i providers.Instance, mutate ...func(*http.Transport)) *http.Client {
	t.Helper()
	transport := &http.Transport{
		Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: i.IP + ":3128"}),
	}
	for _, c := range mutate {
		c(transport)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: waitTimeout}
}

func (l *fixture) readRecord(name string) map[string]any {
	l.Helper()
	data, err := os.ReadFile(l.path(name, "record.json"))
	require.NoError(l, err)
	var rec map[string]any
	require.NoError(l, json.Unmarshal(data, &rec))
	return rec
}
