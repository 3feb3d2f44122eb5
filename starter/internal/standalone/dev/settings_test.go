package dev

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func fakeEnv(env map[string]string) func(string) string {
	return func(key string) string { return env[key] }
}

func TestSettings_Defaults(t *testing.T) {
	t.Parallel()
	s, err := settingsFromEnv(fakeEnv(nil))
	require.NoError(t, err)
	here, err := os.Getwd()
	require.NoError(t, err)
	require.Equal(t, filepath.Join(here, ".dev"), s.dir)
	require.Equal(t, "egressfleet", s.starterCommand())
}

func TestSettings_FromEnvironment(t *testing.T) {
	t.Parallel()
	s, err := settingsFromEnv(fakeEnv(map[string]string{
		"EGRESSFLEET_DEV_DIR": "/x/dev", "EGRESSFLEET_API_PORT": "1", "EGRESSFLEET_METRICS_PORT": "2",
		"EGRESSFLEET_TEMPORAL_PORT": "3", "EGRESSFLEET_UI_PORT": "4", "EGRESSFLEET_ECHO_PORT": "5",
	}))
	require.NoError(t, err)
	require.Equal(t, "/x/dev", s.dir)
	require.Equal(t, []int{1, 2, 3, 4, 5},
		[]int{s.API.Number, s.Metrics.Number, s.Temporal.Number, s.UI.Number, s.Echo.Number})
	require.Equal(t, "egressfleet --temporal-address 127.0.0.1:3", s.starterCommand())
}

// Only a wildcard listener conflicts with a sample; a listener on 127.0.0.1 does not.
func TestCheckSamplePorts_ReportsWildcardListener(t *testing.T) {
	t.Parallel()
	wildcard, err := net.Listen("tcp4", "0.0.0.0:0")
	require.NoError(t, err)
	defer func() { _ = wildcard.Close() }()
	one, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = one.Close() }()
	sample := func(name string, l net.Listener) v1.Proxy {
		return v1.Proxy{
			Metadata: v1.Metadata{Name: name}, Spec: v1.ProxySpec{Port: l.Addr().(*net.TCPAddr).Port},
		}
	}
	err = checkSamplePorts(t.Context(), "f.yaml", []v1.Proxy{sample("sample-a", wildcard), sample("sample-b", one)})
	if runtime.GOOS != "linux" { // elsewhere a wildcard listener does not block loopback addresses
		require.NoError(t, err)
		return
	}
	require.ErrorContains(t, err, "port "+strconv.Itoa(wildcard.Addr().(*net.TCPAddr).Port)+
		" for the proxy sample-a (spec.port in f.yaml) is in use on every address: free it")
	require.NotContains(t, err.Error(), "sample-b")
}

func TestWriteConfig_IsLoadable(t *testing.T) {
	t.Parallel()
	state := statedir.At(filepath.Join(t.TempDir(), "a: dir # odd"))
	require.NoError(t, os.Mkdir(state.Root(), 0o700))
	s, err := settingsFromEnv(fakeEnv(map[string]string{
		"EGRESSFLEET_API_PORT": "1", "EGRESSFLEET_METRICS_PORT": "2", "EGRESSFLEET_ECHO_PORT": "3",
	}))
	require.NoError(t, err)
	require.NoError(t, s.writeConfig(state))

	cfg, err := config.Sources{File: state.Path("worker.yaml")}.Load()
	require.NoError(t, err)
	require.Equal(t, "dev", cfg.Installation)
	require.Equal(t, "api,gateway,worker", cfg.RoleNames())
	require.Equal(t, []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:7233", "127.0.0.1:3"},
		[]string{cfg.API.Address(), cfg.Metrics.Address(), cfg.Temporal.Address(), cfg.Echo.Listen().Address()})
	require.Equal(t, "127.0.0.1:8888", cfg.Gateway.Address())
	require.Equal(t, time.Second, cfg.Gateway.ShutdownGrace, "idle tunnels must not delay Ctrl-C")
	require.Equal(t, "http://127.0.0.1:8233", cfg.Temporal.UI)
	require.Equal(t, []string{"local"}, providerNames(t, cfg.ProvidersFile))
}

func TestSamples_WorkerConfigIsValid(t *testing.T) {
	t.Parallel()
	cfg, err := config.Sources{File: "../../../../docs/samples/worker.yaml"}.Load()
	require.NoError(t, err)
	require.Equal(t, "docs/samples/providers.yaml", cfg.ProvidersFile)
	require.Equal(t, []string{"local"}, providerNames(t, "../../../../"+cfg.ProvidersFile))
	require.NotEmpty(t, samples.Proxies)
}

func providerNames(t *testing.T, file string) []string {
	t.Helper()
	entries, err := registry.LoadFile(file)
	require.NoError(t, err)
	set, err := registry.Build(t.Context(), registry.Options{
		Installation: "dev", Entries: entries, Factories: all.Factories(),
	})
	require.NoError(t, err)
	return set.Names()
}

func TestBanner_Golden(t *testing.T) {
	t.Parallel()
	text, err := banner{
		API: "127.0.0.1:8080", Metrics: "127.0.0.1:9464", Temporal: "127.0.0.1:7233", UI: "127.0.0.1:8233",
		Dir: "/somewhere/.dev", Proxies: []string{"127.64.0.1:3128", "127.64.0.2:3129"}, Starter: "egressfleet",
		CurlFlags: settings.NoProxyFlags(fakeEnv(nil)), Gateway: "http://127.0.0.1:8888", Direct: "127.64.0.1:3128",
	}.text()
	require.NoError(t, err)
	want, err := os.ReadFile("testdata/page.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), text)
}

func TestWriteConfig_OpensThePrivateNetworkOnlyInAnOldFolder(t *testing.T) {
	t.Parallel()
	for previous, want := range map[string]target.Filter{
		"":                                     target.AllowLoopback, // no file
		generatedHeader:                        target.AllowLoopback,
		"gateway: {allowPrivateTargets: true}": target.AllowPrivate,
		"installation: dev":                    target.AllowPrivate,
	} {
		state := statedir.At(t.TempDir())
		file := state.Path(statedir.WorkerFile)
		if previous != "" {
			require.NoError(t, os.WriteFile(file, []byte(previous), 0o600))
		}
		s, err := settingsFromEnv(fakeEnv(nil))
		require.NoError(t, err)
		for range 2 {
			require.NoError(t, s.writeConfig(state))
			cfg, err := config.Sources{File: file}.Load()
			require.NoError(t, err)
			require.Equal(t, want, cfg.Gateway.AllowPrivateTargets, previous)
		}
	}
}
