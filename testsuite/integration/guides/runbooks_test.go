package guides_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

var (
	makeTarget = regexp.MustCompile(`\bmake ([a-z][a-z0-9-]*)`)
	envSetting = regexp.MustCompile(`\bEGRESSFLEET_[A-Z_]+\b`)
)

func operationsPages(t *testing.T) []string {
	t.Helper()
	pages, err := filepath.Glob(filepath.Join(root, "docs", "runbooks", "*.md"))
	require.NoError(t, err)
	require.Greater(t, len(pages), 5)
	return append(pages, filepath.Join(root, "docs/operations/production.md"),
		filepath.Join(root, "docs/operations/alerts.md"), filepath.Join(root, "SECURITY.md"))
}

func TestRunbooks_UseExistingTargetsAndSettings(t *testing.T) {
	t.Parallel()
	var settings strings.Builder
	require.NoError(t, config.WriteReference(&settings))
	integration := read(t, "providers", "gcp", "integration_test.go")
	others := []string{config.EnvDevDir, config.EnvUIPort}
	for _, path := range operationsPages(t) {
		rel, err := filepath.Rel(root, path)
		require.NoError(t, err)
		text := read(t, rel)
		for _, found := range makeTarget.FindAllStringSubmatch(code(text), -1) {
			require.Contains(t, read(t, "Makefile"), "\n"+found[1]+":", "%s: make %s", rel, found[1])
		}
		for _, name := range envSetting.FindAllString(text, -1) {
			known := strings.Contains(settings.String(), name) || slices.Contains(others, name) ||
				strings.HasPrefix(name, v1.SecretVariablePrefix) || strings.Contains(integration, `"`+name+`"`)
			require.True(t, known, "%s: %s is not a setting", rel, name)
		}
	}
}

// code returns a page's fenced and inline code.
func code(text string) string {
	var b strings.Builder
	for _, block := range manual.Blocks(text) {
		b.WriteString(block.Code + "\n")
	}
	for _, inline := range inlineCode.FindAllString(text, -1) {
		b.WriteString(inline + "\n")
	}
	return b.String()
}
