package e2e

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

var bin string // holds egressfleet, egressfleet-worker, gcefaked and temporal

func TestMain(m *testing.M) {
	os.Exit(func() int {
		var err error
		if bin, err = os.MkdirTemp("", "egressfleet-e2e-"); err == nil {
			defer func() { _ = os.RemoveAll(bin) }()
			err = fleettest.Install(context.Background(), bin, "./testsuite/gcefake/gcefaked")
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}())
}

// fixture is one installation with a local provider.
type fixture struct {
	*fleettest.Env
	server *devserver.Server
}

// newFixture starts Temporal and configures a worker without starting it.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := newFixtureWithoutTemporal(t)
	f.server = f.StartTemporal()
	return f
}

func newFixtureWithoutTemporal(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Env: fleettest.New(t)}
	f.Bin = bin
	f.writeProviders("local")
	f.WriteConfig("e2e", "steadyPoll: 1s\n")
	return f
}

// newDevFixture prepares for `egressfleet dev`, which runs its own Temporal and worker.
func newDevFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Env: fleettest.New(t)}
	f.Bin = bin
	f.ConfigureDev()
	return f
}

// writeProviders configures one local provider per name.
func (f *fixture) writeProviders(names ...string) {
	text := "providers:\n"
	for _, name := range names {
		text += "- {name: " + name + ", type: local, local: {dir: " + f.InstanceDir + "}}\n"
	}
	f.Write("providers.yaml", text)
}

// trust makes later commands accept the certificate of a probe target.
func (f *fixture) trust(target *httptest.Server) {
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: target.Certificate().Raw})
	f.Setenv("SSL_CERT_FILE", f.Write("ca.pem", string(certificate)))
}

// providers returns an empty list if the request fails.
func (f *fixture) providers() (list v1.ProviderList) {
	f.GetJSON("/v1/providers", &list)
	return list
}

func (f *fixture) instanceFiles() (files []string) {
	_ = filepath.WalkDir(f.InstanceDir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		return nil
	})
	return files
}

// deleteAll deletes every proxy and expects nothing to be left.
func (f *fixture) deleteAll() {
	f.T.Helper()
	for _, p := range f.List() {
		f.Delete(p.Metadata.Name)
	}
	for _, p := range f.List() {
		f.WaitGone(p.Metadata.Name)
	}
	f.waitListed(0)
	require.Empty(f.T, f.Instances())
	require.Empty(f.T, f.instanceFiles())
}

// waitListed waits until the eventually consistent list has n proxies.
func (f *fixture) waitListed(n int) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool { return len(f.List()) == n })
}

func (f *fixture) starter(args ...string) string {
	f.T.Helper()
	return f.Run("starter", args...)
}

// starterFails runs the CLI, expects it to fail and returns its output.
func (f *fixture) starterFails(args ...string) string {
	f.T.Helper()
	out, err := f.TryRun("starter", args...)
	require.Error(f.T, err, out)
	return out
}

// workflowCLI runs `temporal workflow`.
func (f *fixture) workflowCLI(args ...string) {
	f.T.Helper()
	f.Run("temporal", append([]string{"workflow"}, args...)...)
}
