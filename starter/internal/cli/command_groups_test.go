package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelp_PutsEveryCommandInAGroup(t *testing.T) {
	t.Parallel()
	root := NewCommand(Streams{}, Deps{})
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Runnable() {
			require.True(t, root.ContainsGroup(cmd.GroupID), "add %q to commandGroups", cmd.Name())
		}
	}
}

func TestHelp_ListsCommandsInOrderOfUse(t *testing.T) {
	t.Parallel()
	out, errOut, code := runLine(t, nil, "--help")
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?s)\[command\]\n\nEveryday commands:\n.*  status .*  up .*  down `, out)
	require.Regexp(t, `Everyday commands:\n  init .*\n  doctor .*\n  run `, out)
	require.NotContains(t, out, "Additional Commands")
}

func TestHelp_IsPrintedWithoutACommand(t *testing.T) {
	t.Parallel()
	out, errOut, code := runLine(t, nil, "")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "Everyday commands:")
}
