package config_test

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
)

//go:generate go test -count=1 -run ^TestReference_IsCurrent$ . -args -update

var update = flag.Bool("update", false, "rewrite docs/reference/settings.md")

func TestReference_IsCurrent(t *testing.T) {
	t.Parallel()
	const path, marker = "../../docs/reference/settings.md", "<!-- generated: make generate -->\n"
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	intro, table, found := strings.Cut(string(page), marker)
	require.True(t, found, "the page lacks the generated marker")
	var want strings.Builder
	require.NoError(t, config.WriteReference(&want))
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(intro+marker+want.String()), 0o600))
		return
	}
	require.Equal(t, want.String(), table, "run `make generate`")
}
