package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// instructions returns the Dockerfile's lines without comments and blank lines.
func instructions(t *testing.T) (lines []string) {
	t.Helper()
	text, err := os.ReadFile("../../deploy/image/Dockerfile")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// Any other instruction would give the Dockerfile's image something that this command's lacks.
func TestDockerfile_BuildsSameImage(t *testing.T) {
	t.Parallel()
	c := config()
	entrypoint, err := json.Marshal(c.Entrypoint)
	require.NoError(t, err)
	defaults, err := options{}.resolve()
	require.NoError(t, err)

	lines := instructions(t)
	require.Regexp(t, `^FROM golang:\S+ AS build$`, lines[0])
	require.Equal(t, []string{
		"WORKDIR /src",
		"COPY go.mod go.sum ./",
		"RUN go mod download",
		"COPY . .",
		"ARG VERSION=" + defaults.version,
		"RUN " + rootFSScript + ` /rootfs "$VERSION" "$(go env GOARCH)"`,
		"FROM scratch",
		"COPY --from=build /rootfs /",
		"ENV " + strings.Join(c.Env, " "),
		"USER " + c.User,
		"WORKDIR " + c.WorkingDir,
		"ENTRYPOINT " + string(entrypoint),
	}, lines[1:])
}

func TestChartRepository_MatchesChart(t *testing.T) {
	t.Parallel()
	values, err := os.ReadFile("../../deploy/helm/egressfleet/values.yaml")
	require.NoError(t, err)
	require.Regexp(t, `(?m)^  repository: `+regexp.QuoteMeta(chartRepository)+`$`, string(values))
}

func TestResolve_NamesImage(t *testing.T) {
	t.Parallel()
	for want, given := range map[string]options{
		"ghcr.io/egressfleet/worker:devel":         {},
		"ghcr.io/egressfleet/worker:1.2.3":         {version: "v1.2.3"},
		"ghcr.io/egressfleet/worker:1.2.3_patched": {version: "1.2.3+patched"},
		"docker.io/library/worker:1":               {name: "worker:1"},
		"docker.io/egressfleet/worker:development": {name: "egressfleet/worker:development"},
		"localhost/worker:1":                       {name: "localhost/worker:1"},
		"registry:5000/team-a/worker:V1":           {name: "registry:5000/team-a/worker:V1"},
	} {
		resolved, err := given.resolve()
		require.NoError(t, err)
		require.Equal(t, want, resolved.name)
		require.Equal(t, runtime.GOARCH, resolved.arch)
	}
}

func TestResolve_RejectsInvalidOptions(t *testing.T) {
	t.Parallel()
	for want, given := range map[string]options{
		`VERSION: "1 -X a=b"`:           {version: "1 -X a=b"},
		`ARCH: "x86_64"`:                {arch: "x86_64"},
		`IMAGE: "worker"`:               {name: "worker"},
		`IMAGE: "registry:5000/worker"`: {name: "registry:5000/worker"},
		`IMAGE: "Team/worker:1"`:        {name: "Team/worker:1"},
	} {
		_, err := given.resolve()
		require.ErrorContains(t, err, want)
	}
}

func TestRun_RejectsOutputThatIsNoFileBeforeBuilding(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, out := range []string{"", dir, dir + "/new/"} {
		require.ErrorContains(t, run(options{}, out), "IMAGE_FILE: ")
	}
}

func TestRun_LeavesNothingAfterFailedBuild(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	// The script is not found, because tests do not run in the repository's root.
	require.ErrorContains(t, run(options{}, filepath.Join(dir, "image.tar")), rootFSScript)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
