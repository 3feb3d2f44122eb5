package sqlitefile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The two schemas differ in the same ways as those of Temporal 1.29 and 1.32.
const (
	oldSchema = `
		CREATE TABLE shards (id INT NOT NULL PRIMARY KEY, data BLOB);
		CREATE INDEX by_data ON shards (data);
		CREATE TABLE runs (id TEXT NOT NULL PRIMARY KEY, json TEXT, a TEXT AS (json ->> 'a') STORED);
		CREATE INDEX by_a ON runs (a);
		CREATE VIRTUAL TABLE search USING fts5 (a, content='runs');
		CREATE TRIGGER added AFTER INSERT ON runs BEGIN INSERT INTO search (rowid, a) VALUES (NEW.rowid, NEW.a); END;`
	newSchema = `
		CREATE TABLE shards (id INT NOT NULL PRIMARY KEY, data BLOB);
		CREATE INDEX by_data ON shards (data);
		CREATE TABLE schedules (id TEXT NOT NULL PRIMARY KEY);
		CREATE TABLE runs (
			id TEXT NOT NULL PRIMARY KEY, b TEXT AS (json ->> 'b') STORED, json TEXT, a TEXT AS (json ->> 'a') STORED);
		CREATE INDEX by_a ON runs (a);
		CREATE INDEX by_b ON runs (b);
		CREATE VIRTUAL TABLE search USING fts5 (a, b, content='runs');
		CREATE TRIGGER added AFTER INSERT ON runs BEGIN
			INSERT INTO search (rowid, a, b) VALUES (NEW.rowid, NEW.a, NEW.b);
		END;`
	someRows = `
		INSERT INTO shards VALUES (1, x'00ff');
		INSERT INTO runs (rowid, id, json) VALUES (7, '01', '{"a": "x", "b": "y"}'), (9, '02', '{"a": "x"}');`
)

func create(t *testing.T, statements ...string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "db")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, execute(t.Context(), path, statements))
	return path
}

func schemaOf(t *testing.T, path string) Schema {
	t.Helper()
	schema, err := ReadSchema(t.Context(), path)
	require.NoError(t, err)
	return schema
}

func query(t *testing.T, path, statement string) (value string) {
	t.Helper()
	db, err := open(path, "ro")
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, db.QueryRowContext(t.Context(), statement).Scan(&value))
	return value
}

// extendWithoutChange returns the error of Extend, which must leave the file as it was.
func extendWithoutChange(t *testing.T, path, target string) error {
	t.Helper()
	before, err := os.ReadFile(path)
	require.NoError(t, err)
	extendErr := Extend(t.Context(), path, schemaOf(t, create(t, target)))
	after, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, before, after)
	return extendErr
}

func TestExtend_ReachesTheSchemaAndKeepsTheRows(t *testing.T) {
	path := create(t, oldSchema, someRows)
	target := schemaOf(t, create(t, newSchema))
	require.NoError(t, Extend(t.Context(), path, target))
	require.ElementsMatch(t, target.objects, schemaOf(t, path).objects)
	require.NoError(t, Check(t.Context(), path))
	require.Equal(t, "00FF", query(t, path, "SELECT hex(data) FROM shards"))

	require.NoError(t, execute(t.Context(), path, []string{`INSERT INTO runs (id, json) VALUES ('03', '{"b": "y"}')`}))
	const matching = "SELECT group_concat(id) FROM runs WHERE rowid IN "
	require.Equal(t, "01,02", query(t, path, matching+"(SELECT rowid FROM search('a: x'))"))
	require.Equal(t, "01,03", query(t, path, matching+"(SELECT rowid FROM search('b: y'))"))
}

func TestExtend_WritesNothingForTheSameOrAnOlderSchema(t *testing.T) {
	path := create(t, newSchema, someRows)
	require.NoError(t, extendWithoutChange(t, path, newSchema))
	require.NoError(t, extendWithoutChange(t, path, oldSchema))
}

func TestExtend_FailsWithoutChangingTheDatabase(t *testing.T) {
	for name, test := range map[string]struct{ from, to, want string }{
		"renamed table":       {"shards", "parts", "removes or changes the column shards.id"},
		"renamed column":      {"data", "bytes", "removes or changes the column shards.data"},
		"other key":           {"INT NOT NULL PRIMARY KEY", "INT NOT NULL", "removes or changes the column shards.id"},
		"required column":     {"data BLOB", "data BLOB, owner INT NOT NULL", "shards.owner needs a value"},
		"index with own data": {", content='runs'", "", "virtual table search"},
		"error halfway":       {"INDEX by_a", "UNIQUE INDEX by_a", "UNIQUE constraint failed"},
	} {
		t.Run(name, func(t *testing.T) {
			target := strings.ReplaceAll(newSchema, test.from, test.to)
			require.ErrorContains(t, extendWithoutChange(t, create(t, oldSchema, someRows), target), test.want)
		})
	}
}

func TestExtend_DoesNotHideTheLossOfAllTables(t *testing.T) {
	require.ErrorIs(t, extendWithoutChange(t, create(t), newSchema), ErrNoTables)
}

func TestIsDiskFull_RecognisesSQLitesError(t *testing.T) {
	path := create(t, oldSchema)
	err := execute(t.Context(), path, []string{"PRAGMA max_page_count = 1", "CREATE TABLE more (id)"})
	require.Error(t, err)
	require.True(t, IsDiskFull(err), "%v", err)
	require.False(t, IsDiskFull(ErrNoTables))
}
