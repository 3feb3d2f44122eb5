package companion

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// machine is a directory with the CLI in prefix/bin, and the directories first and second on PATH.
type machine struct {
	t    *testing.T
	root string
}

func newMachine(t *testing.T) machine {
	root, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	m := machine{t, root}
	m.script("prefix/bin/egressfleet", "")
	return m
}

func (m machine) path(name string) string {
	path := filepath.Join(m.root, name)
	require.NoError(m.t, os.MkdirAll(filepath.Dir(path), 0o700))
	return path
}

func (m machine) script(name, body string) string {
	require.NoError(m.t, program.WriteExecutable(m.path(name), "#!/bin/sh\n"+body+"\n"))
	return m.path(name)
}

func (m machine) temporal(dir, server string) string {
	return m.script(dir+"/temporal", "echo 'temporal version 0.0.0-DEV+egressfleet (Server "+server+", UI 2.42.1)'")
}

// ours installs a program that was built from this module.
func (m machine) ours(name string) string {
	self, err := os.Executable()
	require.NoError(m.t, err)
	require.NoError(m.t, os.Symlink(self, m.path(name)))
	return m.path(name)
}

func (m machine) search() searchPath {
	return newSearchPath(m.path("first")+":"+m.path("second"), m.path("prefix/bin/egressfleet"))
}

func TestWorker_PrefersTheOneBesideTheCLI(t *testing.T) {
	const platform = "-" + runtime.GOOS + "-" + runtime.GOARCH
	for _, name := range []string{"egressfleet-worker", "egressfleet-worker" + platform, "worker", "worker" + platform} {
		m := newMachine(t)
		m.ours("first/egressfleet-worker")
		want := m.ours("prefix/bin/" + name)
		got, err := m.search().worker()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestWorker_SkipsUnrelatedPrograms(t *testing.T) {
	m := newMachine(t)
	m.script("prefix/bin/worker", "")
	m.script("first/worker", "")
	_, err := m.search().worker()
	require.ErrorContains(t, err, "go install github.com/egressfleet/egressfleet/worker/egressfleet-worker@latest")

	want := m.ours("second/egressfleet-worker")
	got, err := m.search().worker()
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestFind_LooksBesideASymlinkAndItsTarget(t *testing.T) {
	m := newMachine(t)
	require.NoError(t, os.Symlink("../prefix/bin/egressfleet", m.path("links/ef")))
	s := newSearchPath("", m.path("links/ef"))
	for _, want := range []string{m.script("links/backend", ""), m.script("prefix/bin/other", "")} {
		got, err := s.find(filepath.Base(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestFind_UsesTheWorkingDirectoryOnlyForAPath(t *testing.T) {
	m := newMachine(t)
	want := m.script("work/bin/backend", "")
	t.Chdir(m.path("work"))
	s := newSearchPath("bin", m.path("prefix/bin/egressfleet"))
	_, err := s.find("backend")
	require.ErrorContains(t, err, "backend was not found in "+m.path("prefix/bin")+" or PATH")
	got, err := s.find("bin/backend")
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestTemporal_PrefersBundledThenBesideThenPath(t *testing.T) {
	m := newMachine(t)
	for _, dir := range []string{"second", "first", "prefix/bin", "prefix/libexec/egressfleet"} {
		want := m.temporal(dir, "1.29.1")
		got, err := m.search().temporal(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

const stockTemporal = "echo 'temporal version 1.6.0 (Server 1.31.2, UI 2.45.0)'"

func TestTemporal_NeverFallsBackToTheUsersOwn(t *testing.T) {
	m := newMachine(t)
	_, err := m.search().temporal(t.Context())
	require.ErrorContains(t, err, "temporal was not found")
	require.ErrorContains(t, err, "make install")

	unrelated := m.script("prefix/bin/temporal", "echo 3.0")
	stock := m.script("first/temporal", stockTemporal)
	_, err = m.search().temporal(t.Context())
	require.ErrorContains(t, err, unrelated+" cannot be used (--version names no server)")
	require.ErrorContains(t, err, stock+" cannot be used (it is not egressfleet's build")

	want := m.temporal("second", "1.29.7")
	got, err := m.search().temporal(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestServer_NeedsTrialUnlessKnownToWork(t *testing.T) {
	for _, test := range []struct {
		record, version               string
		needsTrial, followsOldRelease bool
	}{
		{record: "1.31\nverified\n", version: "1.31.2"},
		{record: "1.29\n", version: "1.29.1"},
		{record: "", version: "1.29.1", needsTrial: true},
		{record: "1.31\n", version: "1.31.2", needsTrial: true},
		{record: "1.31\nverified\n", version: "1.32.0", needsTrial: true},
		{record: "1.31\nverified\n", version: "1.29.1", needsTrial: true},
		{record: "1.29\n", version: "1.32.0", needsTrial: true, followsOldRelease: true},
	} {
		m := newMachine(t)
		database := m.script("temporal.db", "")
		require.NoError(t, os.WriteFile(database+VersionSuffix, []byte(test.record), 0o600))
		path := m.temporal("first", test.version)
		server, err := ServerFor(t.Context(), path, database)
		require.NoError(t, err)
		require.Equal(t, test.needsTrial, server.NeedsTrial(), "%+v", test)
		require.Equal(t, test.followsOldRelease, server.FollowsOldRelease(), "%+v", test)

		require.NoError(t, server.Record())
		server, err = ServerFor(t.Context(), path, database)
		require.NoError(t, err)
		require.False(t, server.NeedsTrial(), "%+v", test)
	}
}

func TestServerFor_RefusesTheUsersOwnTemporal(t *testing.T) {
	m := newMachine(t)
	_, err := ServerFor(t.Context(), m.script("first/temporal", stockTemporal), m.path("temporal.db"))
	require.ErrorIs(t, err, errForeign)
}
