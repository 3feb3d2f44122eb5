package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

// egressfleetCall matches a egressfleet command up to the next shell operator.
var egressfleetCall = regexp.MustCompile(`(?m)^\s*(?:bin/)?egressfleet ([^|#&;\n<>]+)`)

func TestRunbooks_UseValidCommands(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../../docs/runbooks/*.md")
	require.NoError(t, err)
	calls := 0
	for _, page := range append(pages, "../../../docs/operations/production.md", "../../../docs/operations/alerts.md") {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, block := range manual.Blocks(string(text)) {
			for _, found := range egressfleetCall.FindAllStringSubmatch(strings.ReplaceAll(block.Code, "\\\n", " "), -1) {
				calls++
				requireValidCommand(t, page, found[1])
			}
		}
	}
	require.Greater(t, calls, 10)
}

func TestExplainPool_SuggestsValidCommands(t *testing.T) {
	t.Parallel()
	requireValidSuggestions(t, "../../../internal/explain/pool*.go")
}

func TestStatus_SuggestsValidCommands(t *testing.T) {
	t.Parallel()
	requireValidSuggestions(t, "../../../api/fleet/status/*.go")
}

func requireValidSuggestions(t *testing.T, pattern string) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	suggestion := regexp.MustCompile(`"egressfleet ([^"\\]+)`)
	placeholders := strings.NewReplacer(
		"POOL", "shop -n crawl", "MEMBER", "shop-1 -n crawl", "%s%s", "shop-1 -n crawl",
		"%s resume", "gc resume", "%s status", "gc status", "%s", "shop",
	)
	calls := 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, found := range suggestion.FindAllStringSubmatch(string(source), -1) {
			if !strings.HasSuffix(file, "_test.go") {
				calls++
				requireValidCommand(t, file, placeholders.Replace(found[1]))
			}
		}
	}
	require.Greater(t, calls, 10)
}

func requireValidCommand(t *testing.T, source, line string) {
	t.Helper()
	var out bytes.Buffer
	root := NewCommand(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, Deps{})
	cmd, rest, err := root.Find(splitArgs(line))
	require.NoError(t, err, "%s: egressfleet %s", source, line)
	cmd.InitDefaultVersionFlag()
	require.NoError(t, cmd.ParseFlags(rest), "%s: egressfleet %s", source, line)
	require.NoError(t, cmd.ValidateArgs(cmd.Flags().Args()), "%s: egressfleet %s", source, line)
}

// splitArgs splits a line like a simple shell, and drops [optional] parts.
func splitArgs(line string) []string {
	line = regexp.MustCompile(`\[[^\]]*\]`).ReplaceAllString(line, "")
	var found []string
	for _, word := range regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`).FindAllString(line, -1) {
		found = append(found, strings.Trim(word, `'"`))
	}
	return found
}
