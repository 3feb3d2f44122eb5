//go:build tools

package sites

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestSites_MiddlewareInstallsWithPip(t *testing.T) {
	t.Parallel()
	// A copy, because pip writes into the folder, and git would not see uncommitted changes.
	repo := t.TempDir()
	middleware := os.DirFS(fleettest.RepoPath(t, crawler.MiddlewareDir))
	require.NoError(t, os.CopyFS(filepath.Join(repo, crawler.MiddlewareDir), middleware))
	fleettest.RunIsolated(t, repo, "git", "init")
	fleettest.RunIsolated(t, repo, "git", "add", ".")
	fleettest.RunIsolated(t, repo,
		"git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", "Copy")

	gitURL := "git+file://" + repo + "#subdirectory=" + crawler.MiddlewareDir
	for _, source := range []string{"./" + crawler.MiddlewareDir, gitURL} {
		venv := t.TempDir()
		python := filepath.Join(venv, "bin", "python")
		// Debian's Scrapy, pip and setuptools stand in for the index.
		fleettest.RunIsolated(t, venv, crawler.SystemPython, "-m", "venv", "--system-site-packages", "--without-pip", venv)
		fleettest.RunIsolated(t, repo, python, "-m", "pip", "install", "--no-index", "--no-build-isolation", source)
		require.Equal(t, "True\n", fleettest.RunIsolated(t, venv, python, "-c", `
from importlib.resources import files
from egressfleet_scrapy import GatewayMiddleware
print(files("egressfleet_scrapy").joinpath("py.typed").is_file())`), source)
	}
}
