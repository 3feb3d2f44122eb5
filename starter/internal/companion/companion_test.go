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
	return m.script(dir+"/temporal", "echo 'temporal version 0.0.0-DEV (Server "+server+", UI 2.42.1)'")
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
	for _, name := range []string{"egressfleet-worker", "worker", "worker-" + runtime.GOOS + "-" + runtime.GOARCH} {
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
		got, err := m.search().temporalFor(t.Context(), m.path("temporal.db"))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestTemporal_SkipsUnsuitablePrograms(t *testing.T) {
	m := newMachine(t)
	database := m.path("temporal.db")
	_, err := m.search().temporalFor(t.Context(), database)
	require.ErrorContains(t, err, "temporal was not found")
	require.ErrorContains(t, err, "brew install temporal")

	unrelated, old := m.script("prefix/bin/temporal", "echo 3.0"), m.temporal("first", "1.28.9")
	_, err = m.search().temporalFor(t.Context(), database)
	require.ErrorContains(t, err, "server 1.29 or newer, but "+unrelated+" is not a working Temporal CLI")
	require.ErrorContains(t, err, old+" has server 1.28")

	want := m.temporal("second", "1.100.0")
	got, err := m.search().temporalFor(t.Context(), database)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestTemporalFor_DowngradesOnlyAsALastResort(t *testing.T) {
	m := newMachine(t)
	database := m.script("temporal.db", "")
	choose := func() string {
		path, err := m.search().temporalFor(t.Context(), database)
		require.NoError(t, err)
		return path
	}
	newer := m.temporal("second", "1.31.2")
	require.Equal(t, newer, choose())
	server, err := ServerFor(t.Context(), newer, database)
	require.NoError(t, err)
	older := m.temporal("prefix/libexec/egressfleet", "1.29.1")
	require.Equal(t, older, choose(), "the newer one has not proved to work")
	require.NoError(t, server.Record())
	require.Equal(t, newer, choose())
	require.NoError(t, os.Remove(newer))
	require.Equal(t, older, choose())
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

func TestServerFor_RefusesAnUnsupportedServer(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "temporal")
	script := "#!/bin/sh\necho 'temporal version 1.4.0 (Server 1.28.0, UI 2.39.0)'\n"
	require.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	_, err := ServerFor(t.Context(), program, filepath.Join(dir, "temporal.db"))
	require.ErrorContains(t, err, "has server 1.28; install one with 1.29 or newer")
}
