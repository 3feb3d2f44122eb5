package cleanup

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

// devFixture is a dev directory with real local backends. It implements proxyDatabase.
type devFixture struct {
	t       *testing.T
	state   *statedir.Dir
	proxies []v1.Proxy
	port    int // of the last instance
}

func newDevFixture(t *testing.T) *devFixture {
	t.Helper()
	t.Chdir(t.TempDir())
	return &devFixture{t: t, port: 3140, state: statedir.At(t.TempDir())}
}

func (f *devFixture) List(context.Context, string) ([]v1.Proxy, error) { return f.proxies, nil }

func (*devFixture) Owner(_ context.Context, _, uid string) (ownership.State, error) {
	return ownership.State{Found: true, UID: "unlisted", Ended: uid == "closed"}, nil
}

// run does what "dev --providers file" does, for a local provider in the relative dir.
func (f *devFixture) run(file, dir string) providers.Provider {
	path, err := filepath.Abs(file)
	require.NoError(f.t, err)
	text := "providers: [{name: mine, type: local, local: {dir: " + dir + "}}]"
	require.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
	require.NoError(f.t, recorder.UpdateDev(f.state, allTypes(), path))
	require.NoError(f.t, os.WriteFile(f.state.Path(statedir.WorkerFile), []byte("providersFile: "+path), 0o600))
	entries, err := registry.LoadFile(path)
	require.NoError(f.t, err)
	p := build(f.t, statedir.DevInstallation, entries[0])
	f.proxies = append(f.proxies, v1.Proxy{
		Metadata: v1.Metadata{UID: dir}, Spec: v1.ProxySpec{Provider: "mine"},
		Status: v1.ProxyStatus{ProviderID: f.create(p, dir)},
	})
	return p
}

func (f *devFixture) create(p providers.Provider, uid string) string {
	f.port++
	id, err := p.Create(f.t.Context(), providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: statedir.DevInstallation,
		Owner: "default/a", Port: f.port,
	})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = p.Delete(context.WithoutCancel(f.t.Context()), id) })
	return id
}

// clean does what "dev clean --providers flag" does, with f as the database.
func (f *devFixture) clean(flag string, forget ...string) error {
	c, err := devCleaner(CleanOptions{Types: allTypes(), Providers: flag, Forget: forget}, f.state, io.Discard)
	require.NoError(f.t, err)
	require.NoError(f.t, c.checkForget())
	require.NoError(f.t, c.readDatabase(f.t.Context(), f))
	return c.deleteAll(f.t.Context())
}

func (f *devFixture) uids(backends ...providers.Provider) (uids []string) {
	for _, p := range backends {
		listed, err := p.ListByTag(f.t.Context())
		require.NoError(f.t, err)
		for _, i := range listed {
			uids = append(uids, i.UID)
		}
	}
	return uids
}

func TestDevClean_DeletesOwnInstancesOnEveryBackend(t *testing.T) {
	f := newDevFixture(t)
	edited, current, removed := f.run("a.yaml", "one"), f.run("a.yaml", "two"), f.run("b.yaml", "three")
	for _, uid := range []string{"closed", "unlisted", "foreign"} {
		f.create(current, uid)
	}
	require.NoError(t, os.Remove("b.yaml"))
	t.Chdir(t.TempDir())
	require.NoError(t, f.clean(""))
	require.Equal(t, []string{"foreign"}, f.uids(edited, current, removed))
}

func TestDevClean_ReleasedDirectoryNeedsEveryInstanceFound(t *testing.T) {
	f := newDevFixture(t)
	first, last := f.run("a.yaml", "one"), f.run("b.yaml", "two")
	require.NoError(t, os.Remove(f.state.Path(statedir.RecordFile)))
	require.NoError(t, os.Rename("b.yaml", "moved.yaml"))
	require.ErrorContains(t, f.clean(""), "b.yaml: the file is missing")
	missing, err := filepath.Abs("b.yaml")
	require.NoError(t, err)
	require.ErrorContains(t, f.clean("", missing), "dev clean --forget "+missing+" --forget mine")
	require.ErrorContains(t, f.clean("moved.yaml"), f.proxies[0].Status.ProviderID)
	require.Equal(t, []string{"one"}, f.uids(first, last))
	require.NoError(t, f.clean("a.yaml"))
	require.Empty(t, f.uids(first, last))
}

func TestDevClean_KeepsStateWithoutDatabase(t *testing.T) {
	f := newDevFixture(t)
	require.NoError(t, os.WriteFile(f.state.Path(statedir.DevLockFile), nil, 0o600))
	p := f.run("a.yaml", "one")
	_, err := clean(t, f.state.Root())
	require.ErrorContains(t, err, "cannot tell whether default/a belongs to this directory")
	require.FileExists(t, f.state.Path(statedir.RecordFile))
	require.Len(t, f.uids(p), 1)
}

func TestDevClean_KeepsReplacedBackendThatFails(t *testing.T) {
	f := newDevFixture(t)
	old, current := f.run("a.yaml", "one"), f.run("a.yaml", "two")
	f.proxies = f.proxies[1:] // only the record leads to the old backend
	require.NoError(t, os.Rename("one", "away"))
	require.NoError(t, os.WriteFile("one", nil, 0o600))
	require.ErrorContains(t, f.clean(""), "is not a directory")
	require.ErrorContains(t, f.clean("a.yaml"), "dev clean --providers a.yaml --forget mine")
	require.Empty(t, f.uids(current))
	require.NoError(t, f.clean("", "mine"))
	require.NoError(t, os.Remove("one"))
	require.NoError(t, os.Rename("away", "one"))
	require.Equal(t, []string{"one"}, f.uids(old))
}

func TestDevClean_NamesTheFixForADeniedRegion(t *testing.T) {
	f := newDevFixture(t)
	cloud := ec2fake.New(t, ec2fake.Options{NewAccount: true})
	allowed := "providers:\n" + cloud.Provider("mine")
	path, err := filepath.Abs("a.yaml")
	require.NoError(t, err)
	withDenied := strings.Replace(allowed, "regions: [", "regions: [us-east-1, ", 1)
	require.NoError(t, os.WriteFile(path, []byte(withDenied), 0o600))
	c, err := devCleaner(CleanOptions{Types: allTypes(), Providers: path}, f.state, io.Discard)
	require.NoError(t, err)
	target := c.targets()[0]
	err = c.sweepEntry(t.Context(), target, target.Entries[0], retry.Limit)
	require.False(t, retry.MayPass(err), "no wait would help")
	require.ErrorContains(t, err, "cannot read us-east-1")
	require.ErrorContains(t, err, "remove it from the providers file, and use --forget mine")
}

func TestDevClean_ContinuesPastInvalidFlag(t *testing.T) {
	f := newDevFixture(t)
	p := f.run("a.yaml", "one")
	require.ErrorContains(t, f.clean("typo.yaml"), "--providers: ")
	require.Empty(t, f.uids(p))
}

func TestDevClean_CleansOwnProviderWhenTemporalDoesNotStart(t *testing.T) {
	f := newDevFixture(t)
	t.Setenv("PATH", t.TempDir())
	require.NoError(t, os.WriteFile(f.state.Path(statedir.DevLockFile), nil, 0o600))
	require.NoError(t, os.WriteFile(f.state.Path(statedir.DatabaseFile), []byte("x"), 0o600))
	shared, own := f.run("a.yaml", "one"), build(t, statedir.DevInstallation, recorder.OwnProvider(f.state))
	f.create(own, "own")
	_, err := clean(t, f.state.Root())
	require.ErrorContains(t, err, "the database is needed")
	require.ErrorContains(t, err, "env EGRESSFLEET_DEV_DIR="+f.state.Root()+" ")
	require.Equal(t, []string{"one"}, f.uids(shared, own))
	require.FileExists(t, f.state.Path(statedir.DatabaseFile))
}

func TestDevClean_FindsProviderAddedToGeneratedFile(t *testing.T) {
	f := newDevFixture(t)
	generated := []byte("providers:\n- {name: local, type: local, local: " +
		string(recorder.OwnProvider(f.state).Block) + "}\n")
	require.NoError(t, os.WriteFile(f.state.Path(statedir.ProvidersFile), generated, 0o600))
	require.Empty(t, recorder.EditedProviders(f.state, allTypes()))
	foldertest.Edit(t, f.state.Path(statedir.ProvidersFile), "providers:\n",
		"providers:\n- {name: more, type: local, local: {dir: more}}\n")
	entries, err := registry.LoadFile(f.state.Path(statedir.ProvidersFile))
	require.NoError(t, err)
	p := build(t, statedir.DevInstallation, entries[0])
	f.create(p, "closed")
	require.NoError(t, recorder.UpdateDev(f.state, allTypes(), recorder.EditedProviders(f.state, allTypes())))
	require.NoError(t, os.WriteFile(f.state.Path(statedir.ProvidersFile), generated, 0o600))
	require.NoError(t, f.clean(""))
	require.Empty(t, f.uids(p))
}

func build(t *testing.T, installation string, e registry.Entry) providers.Provider {
	t.Helper()
	set, err := registry.Build(t.Context(), registry.Options{
		Installation: installation, Entries: []registry.Entry{e}, Factories: all.Factories(),
	})
	require.NoError(t, err)
	p, _ := set.Lookup(e.Name)
	return p
}
