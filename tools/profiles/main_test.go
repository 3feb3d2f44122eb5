package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestTable_NamesUsualValueAndExceptions(t *testing.T) {
	t.Parallel()
	usual := providers.Profile{Readiness: providers.ReadinessProvisioningWindow, BackendTest: providers.TestUnit}
	got := table([]typeProfile{
		{Type: "a", Profile: providers.Profile{Readiness: providers.ReadinessImmediate, BackendTest: providers.TestUnit}},
		{Type: "b", Profile: usual},
		{Type: "c", Profile: usual},
	})
	lines := strings.Split(strings.TrimSuffix(got, "\n"), "\n")
	require.Len(t, lines, 2+19)
	require.Equal(t, "| readiness | provisioning-window | immediate (`a`) |", lines[2])
	require.Equal(t, "| backend-test | unit-tests |  |", lines[20])
	require.Empty(t, table(nil))
}

func TestSplice_ReplacesOnlyTable(t *testing.T) {
	t.Parallel()
	page := "before\n" + beginMarker + "old\n" + endMarker + "after\n"
	for range 2 {
		var err error
		page, err = splice(page, "new\n")
		require.NoError(t, err)
		require.Equal(t, "before\n"+beginMarker+"\nnew\n\n"+endMarker+"after\n", page)
	}
	for _, page := range []string{"", beginMarker, endMarker, endMarker + beginMarker} {
		_, err := splice(page, "new\n")
		require.ErrorContains(t, err, "table markers are missing")
	}
}

func TestRun_RewritesPage(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, run(t.Context(), nil), "usage")
	root := t.TempDir()
	require.Error(t, run(t.Context(), []string{root}), "there are no samples")
	require.NoError(t, os.CopyFS(filepath.Join(root, "docs", "samples"), os.DirFS("../../docs/samples")))
	require.NoError(t, os.MkdirAll(filepath.Join(root, "docs", "reference"), 0o700))
	path := filepath.Join(root, "docs", "reference", "provider-contract.md")
	require.NoError(t, os.WriteFile(path, []byte(beginMarker+endMarker), 0o600))
	require.NoError(t, run(t.Context(), []string{root}))
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(page), "| not-found | error-code |")
}

func TestPage_IsUpToDate(t *testing.T) {
	t.Parallel()
	types, err := loadProfiles(t.Context(), "../..")
	require.NoError(t, err)
	page, err := os.ReadFile("../../docs/reference/provider-contract.md")
	require.NoError(t, err)
	current, err := splice(string(page), table(types))
	require.NoError(t, err)
	require.Equal(t, current, string(page), "run make generate")
}
