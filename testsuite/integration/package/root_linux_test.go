//go:build tools

package packaging

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	_ "embed"
)

// rootScript builds the root file system. Its text is part of the cache key.
//
//go:embed root.sh
var rootScript string

// newRoot returns a directory with a fresh copy of the Debian root file system.
func newRoot(t *testing.T) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), "root")
	require.NoError(t, os.Mkdir(root, 0o700))
	onHost(t, "tar", "-C", root, "--numeric-owner", "-xf", cachedRoot(t))
	// debootstrap copies the host's name and resolver, and writes no hosts file.
	for name, text := range map[string]string{
		"hostname":    "machine\n",
		"hosts":       "127.0.0.1 localhost machine\n",
		"resolv.conf": "",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, "etc", name), []byte(text), 0o644))
	}
	return root
}

// cachedRoot returns the path of the root's tar, which it builds on the first run.
func cachedRoot(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	dir := filepath.Join(cache, "egressfleet", "images")
	key := sha256.Sum256([]byte(rootScript))
	path := filepath.Join(dir, fmt.Sprintf("package-%s-%x.tar", runtime.GOARCH, key[:12]))
	if _, err := os.Stat(path); err == nil {
		return path
	}

	t.Log("building a Debian root with debootstrap (a few minutes, first run only)")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	work, err := os.MkdirTemp(dir, "unfinished-package-") //nolint:usetesting // beside path, so that the rename is atomic
	require.NoError(t, err)
	defer os.RemoveAll(work)
	// The namespaces keep a killed build from leaving processes or mounts.
	onHost(t, "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-c", rootScript, "sh", work, path)
	return path
}
