package backup_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"database/sql"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/backup"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const database = "state/temporal.db"

// fixture is a fleet folder in the working directory, with an open database whose rows are only in its write-ahead log.
type fixture struct {
	t    *testing.T
	db   *sql.DB
	file string // for the backup
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, file: filepath.Join(t.TempDir(), "fleet.tar.gz")}
	dir := filepath.Join(t.TempDir(), "a folder?#%")
	require.NoError(t, os.Mkdir(dir, 0o700))
	t.Chdir(dir)
	result, err := folder.Init(".", folder.Options{Provider: "local", HealthTarget: "127.0.0.1:1"})
	require.NoError(t, err)
	f.write("state/applied.json", "{}")
	f.write(database+"-version", "1.29\n")
	f.write("state/log/worker.log", "a line")
	f.write("state/gateway/fleet.json", "{}")
	f.record(result.Installation)
	f.db = f.open(database)
	f.exec("PRAGMA journal_mode=WAL; CREATE TABLE t (n); INSERT INTO t VALUES (1)")
	return f
}

func (f *fixture) record(installation string) {
	state := statedir.At(folder.StateDir)
	r, err := state.LoadRecord(localOnly())
	require.NoError(f.t, err)
	r.Installation = installation
	_, err = r.Add("providers.yaml", "")
	require.NoError(f.t, err)
	require.NoError(f.t, state.SaveRecord(r))
}

func (f *fixture) open(path string) *sql.DB {
	db, err := sql.Open("sqlite", path)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (f *fixture) exec(statements string) {
	_, err := f.db.ExecContext(f.t.Context(), statements)
	require.NoError(f.t, err)
}

func (f *fixture) rows(path string) (n int) {
	db := f.open(path)
	defer db.Close()
	require.NoError(f.t, db.QueryRowContext(f.t.Context(), "SELECT count(*) FROM t").Scan(&n))
	return n
}

// crash closes the database, and leaves its write-ahead log as a killed Temporal does.
func (f *fixture) crash() {
	main, log := f.read(database), f.read(database+"-wal")
	require.NoError(f.t, f.db.Close())
	f.write(database, main)
	f.write(database+"-wal", log)
}

func (f *fixture) write(path, text string) {
	require.NoError(f.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
}

func (f *fixture) read(path string) string {
	text, err := os.ReadFile(path)
	require.NoError(f.t, err)
	return string(text)
}

// files returns the content of the working directory, without its lock.
func (f *fixture) files() map[string]string {
	files := map[string]string{}
	require.NoError(f.t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && path != "state/up.lock" {
			files[path] = f.read(path)
		}
		return err
	}))
	return files
}

func (f *fixture) backUp() backup.Summary {
	summary, err := backup.Write(f.t.Context(), f.file, localOnly())
	require.NoError(f.t, err)
	return summary
}

func (f *fixture) restore() backup.Result {
	result, err := backup.Restore(f.t.Context(), f.file, localOnly())
	require.NoError(f.t, err)
	return result
}

func TestRestore_RebuildsFolderInEmptyDirectory(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, os.Symlink("/elsewhere/key.json", "secrets/key.json"))
	require.NoError(t, os.Symlink("../token", "secrets/token"))
	require.NoError(t, os.WriteFile("hook", []byte("#!/bin/sh"), 0o755))
	before := f.files()
	require.Equal(t, []string{"secrets/key.json"}, f.backUp().Outside)
	info, err := os.Stat(f.file)
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o600), info.Mode())

	t.Chdir(t.TempDir())
	result := f.restore()
	require.False(t, result.Replaced)
	require.Empty(t, result.Kept)
	after := f.files()
	for name, text := range before {
		if !strings.HasPrefix(name, "state/") {
			require.Equal(t, text, after[name], name)
		}
	}
	for _, name := range []string{"state/applied.json", database + "-version"} {
		require.Equal(t, before[name], after[name], name)
	}
	require.Equal(t, 1, f.rows(database))
	require.Equal(t, before["token"], f.read("secrets/token"))
	require.Contains(t, f.read("state/backends.json"), `"local"`)
	require.FileExists(t, "state/restored")
	require.NoDirExists(t, "state/log")
	require.NoDirExists(t, "state/gateway")
	info, err = os.Stat("hook")
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o700), info.Mode())
}

func TestRestore_ReplacesOnlyTheDatabase(t *testing.T) {
	f := newFixture(t)
	f.backUp()
	f.exec("INSERT INTO t VALUES (2)")
	f.crash()
	f.write(database+"-version", "1.31\n")
	f.write("state/applied.json", `{"later": ""}`)
	f.write("tokens.yaml", "tokens: []")
	require.NoError(t, os.Remove("pool.yaml"))
	providers := f.read("providers.yaml")
	record, err := statedir.At(folder.StateDir).LoadRecord(localOnly())
	require.NoError(t, err)
	f.write("providers.yaml", providers+"  - {name: since-removed, type: local, local: {dir: x}}\n")
	f.record(record.Installation)
	f.write("providers.yaml", providers)

	result := f.restore()
	require.Equal(t, []string{"pool.yaml"}, result.Added)
	require.Equal(t, []string{"tokens.yaml"}, result.Kept)
	require.Equal(t, "tokens: []", f.read("tokens.yaml"))
	require.Equal(t, 1, f.rows(database))
	require.Equal(t, 2, f.rows("state/replaced/temporal.db"))
	require.Equal(t, "1.29\n", f.read(database+"-version"))
	require.Equal(t, "{}", f.read("state/applied.json"))
	require.False(t, f.restore().Replaced)
	require.Equal(t, 2, f.rows("state/replaced/temporal.db"), "a second restore keeps the folder's own database")
	require.Contains(t, f.read("state/backends.json"), "since-removed")
	require.FileExists(t, "state/gateway/fleet.json")
}

func TestRestore_DropsLogOfLostDatabase(t *testing.T) {
	f := newFixture(t)
	f.backUp()
	f.crash()
	require.NoError(t, os.Remove(database))
	f.restore()
	require.NoFileExists(t, database+"-wal")
}

func TestRestore_KeepsDatabaseIfBackupHasNone(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.db.Close())
	require.NoError(t, os.Rename(database, "state/away"))
	require.False(t, f.backUp().HasDatabase)
	require.NoError(t, os.Rename("state/away", database))
	require.False(t, f.restore().HasDatabase)
	require.Equal(t, 1, f.rows(database))
	require.NoFileExists(t, "state/restored")
}

// archiveOf returns a gzip file with a comment and one tar entry.
func archiveOf(t *testing.T, comment string, header tar.Header, content string) string {
	t.Helper()
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	zipped.Comment = comment
	entries := tar.NewWriter(zipped)
	header.Size = int64(len(content))
	require.NoError(t, entries.WriteHeader(&header))
	_, err := entries.Write([]byte(content))
	require.NoError(t, err)
	require.NoError(t, entries.Close())
	require.NoError(t, zipped.Close())
	return b.String()
}

func TestRestore_ChangesNothingOnBadInput(t *testing.T) {
	other := newFixture(t)
	other.backUp()
	f := newFixture(t)
	f.backUp()
	f.crash()
	good := f.read(f.file)
	require.NoError(t, os.Remove("pool.yaml"))
	before := f.files()
	const format = "egressfleet backup 1"
	link := tar.Header{Name: database, Typeflag: tar.TypeSymlink, Linkname: "../../temporal.db"}
	for name, tc := range map[string]struct{ content, want string }{
		"empty":            {"", "was not written by"},
		"another archive":  {archiveOf(t, "", tar.Header{Name: "a"}, ""), "was not written by"},
		"later format":     {archiveOf(t, "egressfleet backup 2", tar.Header{Name: "a"}, ""), "later release"},
		"cut short":        {good[:len(good)/2], "damaged or incomplete"},
		"wrong checksum":   {good[:len(good)-8] + "\x00\x00\x00\x00" + good[len(good)-4:], "damaged or incomplete"},
		"damaged database": {archiveOf(t, format, tar.Header{Name: database}, "no database"), "database is damaged"},
		"leaves directory": {archiveOf(t, format, tar.Header{Name: "../../token2"}, "x"), "escapes"},
		"link in state":    {archiveOf(t, format, link, ""), "unexpected type"},
		"another fleet":    {other.read(other.file), "restore it in an empty directory"},
	} {
		f.write(f.file, tc.content)
		_, err := backup.Restore(t.Context(), f.file, localOnly())
		require.ErrorContains(t, err, tc.want, name)
		require.Equal(t, before, f.files(), name)
	}
}

func TestRestore_RefusesFolderOfAnotherFleetThatNeverRan(t *testing.T) {
	f := newFixture(t)
	f.backUp()
	newFixture(t).crash()
	require.NoError(t, os.RemoveAll("state"))
	_, err := backup.Restore(t.Context(), f.file, localOnly())
	require.ErrorContains(t, err, "restore it in an empty directory")

	f.write("egressfleet.yaml", f.read("egressfleet.yaml")+"slip: [")
	_, err = backup.Restore(t.Context(), f.file, localOnly())
	require.ErrorContains(t, err, "it may be of another fleet")
}

func TestRestore_RefusesDirectoryWithUnrelatedFiles(t *testing.T) {
	f := newFixture(t)
	f.backUp()
	t.Chdir(filepath.Dir(f.file))
	f.write("notes.txt", "")
	_, err := backup.Restore(t.Context(), f.file, localOnly())
	require.ErrorContains(t, err, `neither a fleet folder nor empty (it has "notes.txt")`)
	require.NoDirExists(t, "state")

	require.NoError(t, os.Remove("notes.txt"))
	require.True(t, f.restore().HasDatabase)
}

func TestWrite_KeepsEarlierBackupAfterTheDatabaseIsLost(t *testing.T) {
	for _, lost := range []string{database, "state/applied.json"} {
		f := newFixture(t)
		f.backUp()
		before := f.read(f.file)
		require.NoError(t, os.Remove(lost))
		_, err := backup.Write(t.Context(), f.file, localOnly())
		require.ErrorContains(t, err, "database is missing or new", lost)
		require.Equal(t, before, f.read(f.file))
	}
}

func TestRestore_RepairsWhatWriteRefusesToBackUp(t *testing.T) {
	for damaged, want := range map[string]string{database: "it has no tables", "state/backends.json": "backends.json: "} {
		f := newFixture(t)
		f.backUp()
		require.NoError(t, f.db.Close())
		f.write(damaged, "")
		_, err := backup.Write(t.Context(), f.file, localOnly())
		require.ErrorContains(t, err, want)

		const abandoned = "state/.egressfleet-scratch-1"
		f.write(abandoned+"/token", "a secret")
		f.restore()
		require.Equal(t, 1, f.rows(database))
		require.Contains(t, f.read("state/backends.json"), `"local"`)
		require.NoDirExists(t, abandoned)
	}
}

func TestRestore_RefusesRunningFleet(t *testing.T) {
	f := newFixture(t)
	state, err := statedir.OpenFolder()
	require.NoError(t, err)
	defer state.Close()
	f.backUp()
	_, err = backup.Restore(t.Context(), f.file, localOnly())
	require.ErrorContains(t, err, "stop that first")
}

func TestWrite_ReplacesOnlyABackupAndOnlyOnSuccess(t *testing.T) {
	f := newFixture(t)
	_, err := backup.Write(t.Context(), "pool.yaml", localOnly())
	require.ErrorContains(t, err, "pool.yaml exists and is not a backup")

	f.file = "in-the-folder.tar.gz"
	first := f.backUp()
	require.Equal(t, first.Files, f.backUp().Files, "a backup contains no other")

	require.NoError(t, f.db.Close())
	f.write(database, "no database")
	before := f.files()
	_, err = backup.Write(t.Context(), f.file, localOnly())
	require.ErrorContains(t, err, "cannot copy "+database)
	require.Equal(t, before, f.files())
}

// SQLite opens such a database without an error. Only its integrity check finds the damage.
func TestRestore_RefusesDatabaseWhoseIndexIsDamaged(t *testing.T) {
	f := newFixture(t)
	f.exec("CREATE INDEX i ON t (n)")
	f.exec("PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON t (-n)' WHERE name = 'i'")
	require.NoError(t, f.db.Close())
	f.write(f.file, archiveOf(t, "egressfleet backup 1", tar.Header{Name: database}, f.read(database)))

	t.Chdir(t.TempDir())
	_, err := backup.Restore(t.Context(), f.file, localOnly())
	require.ErrorContains(t, err, "database is damaged (row 1 missing from index i)")
	require.NoFileExists(t, database)
}

// localOnly links no cloud's SDK.
func localOnly() providertype.Table {
	construct := func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
		return local.New(ctx, env.Name, env.Installation, cfg)
	}
	return providertype.Table{Factories: []registry.Factory{registry.NewFactory(local.Type, construct)}}
}
