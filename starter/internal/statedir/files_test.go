package statedir

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

//go:generate go test -count=1 -run ^TestReference_IsCurrent$ . -args -update

var update = flag.Bool("update", false, "rewrite the table in docs/reference/folder.md")

// The tests that run a fleet check its files against this table too; see fleettest.Env.RequireDeclaredState.
func TestReference_IsCurrent(t *testing.T) {
	t.Parallel()
	const path, marker = "../../../docs/reference/folder.md", "<!-- generated: make generate -->\n"
	lifetimes := map[Lifetime]string{
		WithDatabase: "With the database", WithFleet: "With the fleet", UntilDown: "By `down`", WithDirectory: "",
	}
	rows := []string{"| Path in `state/` | Contents | Deleted | In a backup |", "|---|---|---|---|"}
	for _, f := range Files() {
		inBackup := map[bool]string{true: "Yes"}[f.InBackup]
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |", f.Pattern, f.Contents, lifetimes[f.Lifetime], inBackup))
	}
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	before, rest, found := strings.Cut(string(page), marker)
	require.True(t, found, "the page lacks the generated marker")
	table, after, _ := strings.Cut(rest, "\n\n")
	want := strings.Join(rows, "\n")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(before+marker+want+"\n\n"+after), 0o600))
		return
	}
	require.Equal(t, want, table, "run `make generate`")
}

func TestClear_KeepsWhatLivesLonger(t *testing.T) {
	t.Parallel()
	d := At(filepath.Join(t.TempDir(), "[a] C# *"))
	const never = WithDirectory + 1
	files := map[string]Lifetime{
		"temporal.db-wal":          WithDatabase,
		"applied.json.tmp":         WithDatabase,
		"backends.json":            WithFleet,
		"before-run":               WithFleet,
		"gateway/fleet.json":       WithFleet,
		"gateway/logins/0a1b":      WithFleet,
		"gateway/last-good.json":   UntilDown,
		"gateway/budgets.json":     WithDirectory,
		"gateway/budgets.1-2.late": WithDirectory,
		"gateway/pauses.json":      WithDirectory,
		"gateway/bans.1-2.late":    WithDirectory,
		"notes.txt":                never,
	}
	require.NoError(t, os.MkdirAll(d.Path(LoginsDir), DirMode))
	for name := range files {
		require.NoError(t, os.WriteFile(d.Path(name), nil, FileMode))
	}
	for ended := range never {
		require.NoError(t, d.Clear(ended))
		for name, lifetime := range files {
			require.Equal(t, lifetime > ended, d.Has(name), "%s after lifetime %d", name, ended)
		}
	}
	require.NoDirExists(t, d.Path(GatewayDir))
}

func TestFiles_AreInAnOrderThatSurvivesACrash(t *testing.T) {
	t.Parallel()
	var order []string
	for _, f := range Files() {
		if f.Lifetime <= WithFleet {
			order = append(order, f.Pattern)
		}
	}
	require.Less(t, slices.Index(order, AppliedFile), slices.Index(order, DatabaseFile))
	require.Equal(t, []string{RecordFile, BeforeRunFile, ProviderFlagsDir}, order[len(order)-3:])
}

func TestClear_KeepsTheRecordIfADirectoryCannotBeRead(t *testing.T) {
	t.Parallel()
	d := At(t.TempDir())
	require.NoError(t, os.WriteFile(d.Path(RecordFile), nil, FileMode))
	require.NoError(t, os.Symlink(GatewayDir, d.Path(GatewayDir)))
	require.Error(t, d.Clear(WithFleet))
	require.FileExists(t, d.Path(RecordFile))
}
