//go:build tools

package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/compat"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// releasesFile has a line "VERSION COMMIT" for each release, oldest first. `make compat-record`
// appends to it.
const releasesFile = "testsuite/integration/upgrade/testdata/releases"

// The releases that introduced what a test starts from.
const (
	firstRelease     = "0.1.0"
	firstWithPools   = "0.2.0"
	firstWithFolders = "0.2.0"
	firstWithState   = "0.4.0" // of the gateway; also budgets, backups and restart
	firstWithRuns    = "0.5.0"

	firstWithLongSlowdowns = "0.6.0"
	firstWithShares        = "0.6.0" // of sites in a run
	firstWithKeptVMs       = "0.6.0"
)

// release is a line of releasesFile.
type release struct{ version, commit string }

func TestUpgrade_ListsBaselineRelease(t *testing.T) {
	t.Parallel()
	var commits []string
	for _, r := range releasesSince(t, firstRelease) {
		commits = append(commits, r.commit)
	}
	require.Contains(t, commits, compat.Release(t), "add the baseline of `make compat` to %s", releasesFile)
}

// releasesSince returns the release with that version and all later ones.
func releasesSince(t *testing.T, version string) (releases []release) {
	t.Helper()
	for line := range strings.Lines(fleettest.ReadRepoFile(t, releasesFile)) {
		fields := strings.Fields(line)
		require.Len(t, fields, 2, "%s: %q is not VERSION COMMIT", releasesFile, line)
		releases = append(releases, release{version: fields[0], commit: fields[1]})
	}
	first := slices.IndexFunc(releases, func(r release) bool { return r.version == version })
	require.NotEqual(t, -1, first, "%s has no release %s", releasesFile, version)
	return releases[first:]
}

// previousRelease returns the only release whose processes may run beside those of this tree.
func previousRelease(t *testing.T) release {
	t.Helper()
	releases := releasesSince(t, firstRelease)
	return releases[len(releases)-1]
}

// forReleasesSince runs test as a parallel subtest for each of releasesSince.
func forReleasesSince(t *testing.T, version string, test func(*testing.T, release)) {
	t.Helper()
	for _, r := range releasesSince(t, version) {
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// buildMu serialises the builds of releases: two fetches into a shallow clone would conflict.
var buildMu sync.Mutex

// build returns the directory of the release's binaries, and builds them on first use. A shallow
// clone fetches the commit first.
//
// Releases up to 0.3.0 let Temporal contact its makers to check for a new version, and remove the
// variable that prevents it from Temporal's environment. A wrapper sets that variable again.
func (r release) build(t *testing.T) string {
	t.Helper()
	const script = `
		test ! -e "$2/built" || exit 0
		git cat-file -e "$1^{commit}" || git fetch --depth 1 origin "$1"
		mkdir -p "$2"
		git archive "$1" | tar -x -C "$2"
		make -C "$2" tool-temporal build
		test -e "$2/bin/egressfleet" || ln -s starter "$2/bin/egressfleet" # 0.1.0
		test -e "$2/bin/egressfleet-worker" || ln -s worker "$2/bin/egressfleet-worker"
		mv "$2/bin/temporal" "$2/bin/temporal-cli"
		printf '#!/bin/sh\nTEMPORAL_VERSION_CHECK_DISABLED=1 exec "%s" "$@"\n' "$2/bin/temporal-cli" >"$2/bin/temporal"
		chmod +x "$2/bin/temporal"
		touch "$2/built"`
	buildMu.Lock()
	defer buildMu.Unlock()
	dir := filepath.Join(fleettest.Programs(), r.commit) // shared by the tests; fleettest.Main removes it
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", r.commit, dir)
	cmd.Dir = fleettest.RepoPath(t, ".")
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "GOFLAGS=-trimpath") // without our compiler flags
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "building release %s: %s", r.version, out)
	return filepath.Join(dir, "bin")
}
