package manual

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBlocks_ParsesLanguageAndFile(t *testing.T) {
	t.Parallel()
	require.Equal(t, []Block{
		{Language: "go", File: "a.go", Code: "package a\n\n"},
		{Language: "", File: "", Code: "x ``` y\n"},
	}, Blocks("text\n```go a.go\npackage a\n\n```\nmore\n```\nx ``` y\n```\n```go open.go\nx\n"))
}

func TestBlocks_RemovesListIndent(t *testing.T) {
	t.Parallel()
	require.Equal(t, []Block{
		{Language: "sh", Code: "for x; do\n  y\n\ndone\nz\n"},
		{Code: "w\n"},
	}, Blocks("1. text\n\n   ```sh\n   for x; do\n     y\n\n   done\n z\n   ```\n```\nw\n```\n"))
}

func TestCommands_LeavesOutTheOutputOfAConsoleBlock(t *testing.T) {
	t.Parallel()
	const code = "$ a \\\n  b\noutput \\\nmore\n$ c\n"
	require.Equal(t, "a \\\n  b\nc\n", Block{Language: "console", Code: code}.Commands())
	require.Equal(t, code, Block{Language: "sh", Code: code}.Commands())
}
