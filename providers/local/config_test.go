package local_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/local"
)

func TestNew_RejectsInvalidConfig(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	good := local.Config{Dir: t.TempDir()}
	with := func(mutate func(*local.Config)) local.Config {
		cfg := good
		mutate(&cfg)
		return cfg
	}
	for name, c := range map[string]struct {
		name, installation string
		cfg                local.Config
		wantText           []string
	}{
		"invalid name":           {"Not_A_Label", "x", good, []string{"name", "Not_A_Label"}},
		"path traversal in name": {"..", "x", good, []string{"name", ".."}},
		"empty installation":     {"x", "", good, []string{"installation", `""`}},
		"no dir":                 {"x", "x", with(func(c *local.Config) { c.Dir = "" }), []string{"dir", `""`}},
		"dir is a file":          {"x", "x", with(func(c *local.Config) { c.Dir = file }), []string{"dir", file}},
		"range is not a CIDR": {
			"x", "x", with(func(c *local.Config) { c.AddressRange = "127.0.0.1" }), []string{"addressRange", "127.0.0.1"},
		},
		"a range outside the loopback": {
			"x", "x", with(func(c *local.Config) { c.AddressRange = "10.0.0.0/8" }), []string{"addressRange", "10.0.0.0/8"},
		},
		"a range wider than the loopback": {
			"x", "x", with(func(c *local.Config) { c.AddressRange = "126.0.0.0/7" }), []string{"addressRange", "126.0.0.0/7"},
		},
		"IPv6 range": {
			"x", "x", with(func(c *local.Config) { c.AddressRange = "::1/128" }), []string{"addressRange", "::1/128"},
		},
		"range with host bits": {
			"x", "x", with(func(c *local.Config) { c.AddressRange = "127.1.2.3/10" }), []string{"127.1.2.3/10", "127.0.0.0/10"},
		},
		"missing executable": {
			"x", "x", with(func(c *local.Config) { c.Executable = "/no/such" }), []string{"executable", "/no/such"},
		},
		"file is not executable": {
			"x", "x", with(func(c *local.Config) { c.Executable = file }), []string{"executable", file},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, err := local.New(t.Context(), c.name, c.installation, c.cfg)
			require.Error(t, err)
			require.Nil(t, p)
			for _, text := range c.wantText {
				require.ErrorContains(t, err, text)
			}
		})
	}
}

func TestNew_CreatesNoFiles(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "not", "there", "yet")
	_, err := local.New(t.Context(), providerName, installation, local.Config{Dir: dir})
	require.NoError(t, err)
	require.NoDirExists(t, filepath.Dir(dir))
}

func TestNew_ResolvesRelativeDirOnce(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	f := newFixture(t, func(cfg *local.Config) { cfg.Dir = "instances" })
	id := f.create(request("u"))
	t.Chdir(t.TempDir())
	require.Equal(t, id, f.get(id).ID)
	require.DirExists(t, filepath.Join(dir, "instances", providerName))
	t.Chdir(dir) // cleanUp uses the relative path
}
