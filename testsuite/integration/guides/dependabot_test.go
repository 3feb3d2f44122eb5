package guides_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// dirsWith returns the sorted directories that contain the named file, such as "/tools/lint".
func dirsWith(t *testing.T, name string) (dirs []string) {
	t.Helper()
	for _, file := range repoFiles(t) {
		if filepath.Base(file) == name {
			dirs = append(dirs, filepath.Join("/", filepath.Dir(file)))
		}
	}
	slices.Sort(dirs)
	return dirs
}

func TestDependabot_CoversEveryModule(t *testing.T) {
	t.Parallel()
	var file struct {
		Version int
		Updates []struct {
			Ecosystem string `yaml:"package-ecosystem"`
			Directory string
			Schedule  struct{ Interval string }
			Groups    map[string]struct{ Patterns []string }
		}
	}
	decoder := yaml.NewDecoder(bytes.NewReader([]byte(read(t, ".github", "dependabot.yml"))))
	decoder.KnownFields(true)
	require.NoError(t, decoder.Decode(&file))
	require.Equal(t, 2, file.Version)
	got := map[string][]string{}
	for _, update := range file.Updates {
		require.Contains(t, []string{"daily", "weekly", "monthly"}, update.Schedule.Interval)
		got[update.Ecosystem] = append(got[update.Ecosystem], update.Directory)
	}
	for _, found := range got {
		slices.Sort(found)
	}
	require.Equal(t, map[string][]string{
		"gomod": dirsWith(t, "go.mod"), "docker": dirsWith(t, "Dockerfile"),
		"docker-compose": dirsWith(t, "docker-compose.yaml"), "github-actions": {"/"},
	}, got)
	modules, _, _ := strings.Cut(strings.SplitN(read(t, "Makefile"), "MODULES  :=", 2)[1], "\nPACKAGES")
	var tidied []string
	for _, module := range strings.Fields(strings.ReplaceAll(modules, "\\", " ")) {
		tidied = append(tidied, filepath.Join("/", module))
	}
	slices.Sort(tidied)
	require.Equal(t, tidied, got["gomod"], "MODULES in the Makefile")
}
