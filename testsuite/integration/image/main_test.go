//go:build integration && linux

package image

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

const (
	timeout = 5 * time.Minute
	tick    = 200 * time.Millisecond
)

// The tests do not run in parallel, because their sites and name servers use the same well-known ports.
func TestMain(m *testing.M) {
	if err := download(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(kubelab.Isolated(m.Run))
}

// download fetches what the tests need, since they run without an outside network.
func download(ctx context.Context) error {
	root, err := devserver.Root()
	if err != nil {
		return err
	}
	for _, module := range []string{root, filepath.Join(root, "tools", "roots")} {
		if out, err := exec.CommandContext(ctx, "go", "-C", module, "mod", "download").CombinedOutput(); err != nil {
			return fmt.Errorf("go mod download in %s: %w\n%s", module, err, out)
		}
	}
	return kubelab.Prepare(ctx)
}

func repoPath(t *testing.T, relative string) string {
	t.Helper()
	root, err := devserver.Root()
	require.NoError(t, err)
	return filepath.Join(root, relative)
}

// run runs a program and returns its output.
func run(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput()
	require.NoError(t, err, "%v\n%s", argv, out)
	return string(out)
}

// imageOf returns the archive of `make image VERSION=version`, which all tests share.
func imageOf(t *testing.T, version string) string {
	t.Helper()
	shared := os.TempDir() //nolint:usetesting // outlives the test; Isolated removes it
	archive := filepath.Join(shared, "image-"+version+".tar")
	if _, err := os.Stat(archive); err != nil {
		run(t, "make", "-C", repoPath(t, "."), "image", "VERSION="+version, "IMAGE_FILE="+archive)
	}
	return archive
}

// The versions of the image before and after the upgrade.
const (
	oldVersion = "v0.0.1"
	newVersion = "v0.0.2"
	oldImage   = "ghcr.io/egressfleet/worker:0.0.1"
)
