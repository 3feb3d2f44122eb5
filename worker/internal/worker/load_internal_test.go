package worker

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
)

func TestLoadAndRun_TakesAnEmptiedFileForABadEdit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sources := config.Sources{File: filepath.Join(dir, "worker.yaml"), Environ: []string{
		"EGRESSFLEET_ROLES=gateway", "EGRESSFLEET_GATEWAY_UPSTREAMS_FILE=list", config.EnvGatewayStateDir + "=" + dir,
	}}
	startsWith := func(text string) (used string) {
		require.NoError(t, os.WriteFile(sources.File, []byte(text), 0o600))
		run := func(_ context.Context, _ config.Config, opts Options) error {
			used = string(opts.Version.Text)
			return nil
		}
		require.NoError(t, loadAndRun(t.Context(), run, Options{Sources: sources, Log: io.Discard}))
		return used
	}
	require.Empty(t, startsWith(""), "it has never had settings")

	const limited = "gateway: {siteRate: 1}"
	last := config.LastGood{Started: []byte(limited), Applied: []byte(limited)}
	memory := reload.Memory{config.SettingsName: {Paths: []string{sources.File}, Kept: last.Texts()}}
	require.NoError(t, memory.Save(filepath.Join(dir, reload.MemoryFile)))
	require.Equal(t, limited, startsWith(""))
	require.Equal(t, "{}", startsWith("{}"))
}
