//go:build linux

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

func TestRunbooks_ContainExecutedCommands(t *testing.T) {
	t.Parallel()
	root, err := devserver.Root()
	require.NoError(t, err)
	for _, c := range []struct {
		page, section string
		n             int
		want          string
	}{
		{productionPage, backupSection, 0, "pg_dump"},
		{lostDatabasePage, restoreSection, blockRestore, "pg_restore"},
		{lostDatabasePage, restoreSection, blockPauseGC, "egressfleet gc pause"},
		{lostDatabasePage, restoreSection, blockAdopt, "egressfleet adopt --orphans --yes"},
		{lostDatabasePage, restoreSection, blockResumeGC, "egressfleet gc resume"},
	} {
		text, err := os.ReadFile(filepath.Join(root, c.page))
		require.NoError(t, err)
		script, err := shellBlock(string(text), c.section, c.n)
		require.NoError(t, err)
		require.Contains(t, script, c.want)
	}
}

func TestShellBlock_ReportsMissingBlockOrSection(t *testing.T) {
	t.Parallel()
	const page = "# P\n\n## A\n\n```\nno\n```\n\n```sh\none\n```\n\n## B\n\n```sh\ntwo\n```\n"
	script, err := shellBlock(page, "A", 0)
	require.NoError(t, err)
	require.Equal(t, "one\n", script)
	_, err = shellBlock(page, "A", 1)
	require.ErrorContains(t, err, `section "A" has too few sh blocks`)
	_, err = shellBlock(page, "C", 0)
	require.ErrorContains(t, err, `no section "C"`)
}
