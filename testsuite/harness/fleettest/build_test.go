package fleettest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBuild_ReusesOnlyACurrentProgram(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("go.mod", []byte("module example.test\n"), 0o600))
	require.NoError(t, os.Mkdir("hello", 0o700))
	writeSource := func(greeting string) {
		source := fmt.Sprintf("package main\nfunc main() { print(%q) }\n", greeting)
		require.NoError(t, os.WriteFile("hello/main.go", []byte(source), 0o600))
	}
	build := func() string {
		dir := t.TempDir()
		require.NoError(t, Build(t.Context(), dir, "./hello"))
		return filepath.Join(dir, "hello")
	}

	writeSource("old")
	require.NoError(t, runIn(t.Context(), ".", "go", "build", "-ldflags=-w", "-o", "bin/", "./hello"))
	const paddedSize = 16 << 20 // tells this file from one that was linked again
	require.NoError(t, os.Truncate("bin/hello", paddedSize))
	info, err := os.Stat(build())
	require.NoError(t, err)
	require.EqualValues(t, paddedSize, info.Size())

	writeSource("new")
	out, err := exec.CommandContext(t.Context(), build()).CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "new", string(out))
}
