package image

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func fake(script string) Image { return Image{Name: "fake", script: script, args: []string{"a"}} }

func TestPath_DependsOnEveryInput(t *testing.T) {
	t.Parallel()
	content := filepath.Join(t.TempDir(), "content")
	require.NoError(t, os.WriteFile(content, []byte("1"), 0o600))
	pathOf := func(i Image) string {
		path, err := i.Path("cache")
		require.NoError(t, err)
		return path
	}
	base := Image{Name: "x", script: "s", args: []string{"a", "b"}, inputs: []string{content}}
	first := pathOf(base)
	require.Equal(t, first, pathOf(base))
	seen := []string{first}
	for _, other := range []Image{
		{Name: "x", script: "s2", args: base.args, inputs: base.inputs},
		{Name: "x", script: "s", args: []string{"ab", ""}, inputs: base.inputs},
		{Name: "x", script: "s", args: base.args},
	} {
		require.NotContains(t, seen, pathOf(other))
		seen = append(seen, pathOf(other))
	}
	require.NoError(t, os.WriteFile(content, []byte("2"), 0o600))
	require.NotContains(t, seen, pathOf(base))
}

func TestPath_NamesMissingInput(t *testing.T) {
	t.Parallel()
	_, err := Image{Name: "x", inputs: []string{"/nowhere/kernel"}}.Path("cache")
	require.ErrorContains(t, err, "/nowhere/kernel")
}

func TestFind_FailsUntilBuilt(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	_, err := fake("true").Find(cache)
	require.ErrorContains(t, err, "go run ./tools/kvmlab images")
	path, err := fake("true").Path(cache)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	found, err := fake("true").Find(cache)
	require.NoError(t, err)
	require.Equal(t, path, found)
}

func TestBuild_RunsOnceForConcurrentCallers(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	builds := new(atomic.Int32)
	i := fake("s")
	i.builder = func(_ context.Context, _, file string) error {
		builds.Add(1)
		return os.WriteFile(file, []byte("whole"), 0o600)
	}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			path, err := i.Build(t.Context(), cache, io.Discard)
			if err == nil {
				_, err = os.Stat(path)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 1, builds.Load())
	stale, err := filepath.Glob(filepath.Join(cache, workDirPrefix+"*"))
	require.NoError(t, err)
	require.Empty(t, stale)
}

func TestBuild_StopsWaitingWhenCancelled(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	unlock, err := lock(t.Context(), filepath.Join(cache, "fake.lock"))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = fake("s").Build(ctx, cache, io.Discard)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, unlock())
}

func TestBuild_LeavesNoPartialImage(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	i := fake("s")
	i.builder = func(_ context.Context, _, file string) error {
		return errors.Join(os.WriteFile(file, []byte("half"), 0o600), errors.New("the disk is full"))
	}
	_, err := i.Build(t.Context(), cache, io.Discard)
	require.ErrorContains(t, err, "the disk is full")
	_, err = i.Find(cache)
	require.ErrorIs(t, err, os.ErrNotExist)

	killed := filepath.Join(cache, workDirPrefix+"fake-killed")
	require.NoError(t, os.Mkdir(killed, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(killed, "made.qcow2"), []byte("half"), 0o600))
	i.builder = func(_ context.Context, _, file string) error { return os.WriteFile(file, []byte("whole"), 0o600) }
	path, err := i.Build(t.Context(), cache, io.Discard)
	require.NoError(t, err)
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "whole", string(content))
	require.NoDirExists(t, killed)
}
