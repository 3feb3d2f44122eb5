package registry_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/registry"
)

const noPolling = 24 * time.Hour

// startWatching runs Follow with a real watcher.
func (f *fixture) startWatching() {
	f.t.Helper()
	w, err := registry.NewWatcher()
	require.NoError(f.t, err)
	done := make(chan struct{})
	go func() { defer close(done); f.live.Follow(f.t.Context(), w) }()
	f.t.Cleanup(func() { <-done; require.NoError(f.t, w.Close()) })
}

func (f *fixture) waitOutcome() registry.Outcome {
	f.t.Helper()
	select {
	case o := <-f.outcomes:
		return o
	case <-time.After(time.Minute): // generous: the machine may be busy
		require.FailNow(f.t, "the change was not seen")
		return registry.Outcome{}
	}
}

// mount updates a volume as the kubelet does: each file is a symlink through ..data, which is
// atomically repointed at the new version.
func (f *fixture) mount(volume, version string, files map[string]string) {
	f.t.Helper()
	dir := f.path(volume)
	require.NoError(f.t, os.MkdirAll(filepath.Join(dir, version), 0o750))
	for name, text := range files {
		require.NoError(f.t, os.WriteFile(filepath.Join(dir, version, name), []byte(text), 0o600))
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); err != nil {
			require.ErrorIs(f.t, err, os.ErrExist)
		}
	}
	require.NoError(f.t, os.Symlink(version, filepath.Join(dir, "..data_tmp")))
	require.NoError(f.t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
}

func TestWatcher_DetectsKubernetesVolumeUpdates(t *testing.T) {
	t.Parallel()
	f := newPollingFixture(t, noPolling)
	file := `providers: [{name: a, type: vault, vault: {tokenFile: ` + f.path("secret/token") + `}}]`
	f.mount("secret", "..v1", map[string]string{"token": "token-1"})
	f.mount("config", "..v1", map[string]string{"providers.yaml": file})
	require.NoError(t, os.Symlink("config/providers.yaml", f.path("providers.yaml")))
	require.NoError(t, f.live.Load(t.Context()))
	require.Equal(t, []string{"a"}, f.waitOutcome().Added)
	f.startWatching()
	for i, version := range []string{"..v2", "..v3", "..v4"} {
		token := "token-" + version
		f.mount("secret", version, map[string]string{"token": token})
		require.Equal(t, []string{"a"}, f.waitOutcome().Changed, "swap %d", i)
		require.Equal(t, token, f.current("a").token)
	}
	f.mount("secret", "..v5", map[string]string{"token": "garbage"})
	require.ErrorContains(t, f.waitOutcome().Err, "does not hold a token")
	require.Equal(t, "token-..v4", f.current("a").token)
	f.mount("secret", "..v6", map[string]string{"token": "token-6"})
	require.NoError(t, f.waitOutcome().Err)
	require.Equal(t, "token-6", f.current("a").token)
	f.mount("config", "..v2", map[string]string{"providers.yaml": file + "\n"})
	require.Equal(t, []string{"a"}, f.waitOutcome().Kept)
	f.mount("config", "..v3", map[string]string{"providers.yaml": twoProviders})
	require.Equal(t, []string{"b"}, f.waitOutcome().Added)
}

func TestWatcher_DetectsEveryKindOfWrite(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(f *fixture){
		"written in place": func(f *fixture) { f.write("providers.yaml", twoProviders) },
		"renamed over": func(f *fixture) {
			f.write("new", twoProviders)
			require.NoError(f.t, os.Rename(f.path("new"), f.path("providers.yaml")))
		},
		"as an editor does, with a backup": func(f *fixture) {
			require.NoError(f.t, os.Rename(f.path("providers.yaml"), f.path("providers.yaml~")))
			f.write("providers.yaml", twoProviders)
		},
		"replaced by a symlink": func(f *fixture) {
			f.write("elsewhere", twoProviders)
			require.NoError(f.t, os.Remove(f.path("providers.yaml")))
			require.NoError(f.t, os.Symlink("elsewhere", f.path("providers.yaml")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPollingFixture(t, noPolling)
			f.configure(`providers: [{name: a, type: vault}]`)
			f.startWatching()
			change(f)
			o := f.waitOutcome()
			for o.Err != nil { // a load saw an intermediate state
				o = f.waitOutcome()
			}
			require.Equal(t, []string{"b"}, o.Added)
		})
	}
}
