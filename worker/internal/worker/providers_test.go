package worker_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// apiProcess is a running process with the api role and an optional providers file.
type apiProcess struct {
	t     *testing.T
	file  string
	addrs worker.Addresses
	log   *output.Log
}

func serveProviders(t *testing.T, text string) *apiProcess {
	t.Helper()
	s := &apiProcess{t: t, file: filepath.Join(t.TempDir(), "providers.yaml"), log: new(output.Log)}
	cfg := apiConfig(serve(t, &fakeTemporal{}))
	cfg.Roles = []config.Role{config.RoleAPI}
	if text != "" {
		cfg.ProvidersFile = s.file
		s.write(text)
	}
	s.addrs = runUntilUp(t, cfg, s.log)
	return s
}

// runUntilUp runs cfg until the test ends, and returns when the start is complete.
func runUntilUp(t *testing.T, cfg config.Config, log *output.Log) worker.Addresses {
	t.Helper()
	up, done := make(chan worker.Addresses, 1), make(chan error, 1)
	go func() {
		defer close(up)
		done <- worker.Run(t.Context(), cfg, worker.Options{
			Log: log, Factories: localOnly(), Environment: emptyEnv(), Up: func(a worker.Addresses) { up <- a },
		})
	}()
	t.Cleanup(func() { require.NoError(t, <-done) })
	return <-up
}

// write replaces the providers file atomically.
func (s *apiProcess) write(text string) {
	require.NoError(s.t, os.WriteFile(s.file+".new", []byte(text), 0o600))
	require.NoError(s.t, os.Rename(s.file+".new", s.file))
}

func (s *apiProcess) providers() (list v1.ProviderList) {
	s.t.Helper()
	status, _, body := send(s.t, http.MethodGet, "http://"+s.addrs.API+"/v1/providers")
	require.Equal(s.t, http.StatusOK, status, body)
	require.NoError(s.t, json.Unmarshal([]byte(body), &list))
	return list
}

func (s *apiProcess) waitForState(state v1.ConfigurationState) v1.ProviderList {
	s.t.Helper()
	var list v1.ProviderList
	require.Eventually(s.t, func() bool {
		list = s.providers()
		return list.Configuration.State == state
	}, time.Minute, 20*time.Millisecond)
	return list
}

// metrics returns the provider reload metrics.
func (s *apiProcess) metrics() (lines []string) {
	s.t.Helper()
	_, _, body := send(s.t, http.MethodGet, "http://"+s.addrs.Metrics+"/metrics")
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, "egressfleet_providers_reload") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

func localProvidersYAML(t *testing.T, names ...string) string {
	t.Helper()
	text := "providers:\n"
	for _, name := range names {
		text += "- {name: " + name + ", type: local, local: {dir: " + t.TempDir() + "}}\n"
	}
	return text
}

func TestProviders_InvalidReloadIsReportedAndIgnored(t *testing.T) {
	t.Parallel()
	good := localProvidersYAML(t, "here")
	s := serveProviders(t, good)
	before := s.providers()
	require.Equal(t, v1.ConfigurationLoaded, before.Configuration.State)
	require.Equal(t, "providers.yaml", before.Configuration.File)
	require.Len(t, before.Items, 1)
	require.Equal(t, "local", before.Items[0].Type)
	require.Len(t, before.Items[0].Profile, 19)
	require.Contains(t, s.metrics(), "egressfleet_providers_reload_failed 0")

	s.write(good + "- {name: here, type: local, local: {dir: x, password: hunter2}}\n")
	after := s.waitForState(v1.ConfigurationRetained)
	require.Equal(t, before.Items, after.Items)
	require.Equal(t, before.Configuration.LoadedAt, after.Configuration.LoadedAt)
	require.Contains(t, after.Configuration.Error, `providers[1].name: "here" is also the name of`)
	require.False(t, after.Configuration.Since.IsZero())
	require.Contains(t, s.metrics(), "egressfleet_providers_reload_failed 1")
	require.Contains(t, s.metrics(), `egressfleet_providers_reloads_total{result="failed"} 1`)
	require.Equal(t, 1, strings.Count(s.log.String(), "the providers file cannot be used"))
	require.Contains(t, s.log.String(), s.file)
	require.NotContains(t, s.log.String(), "hunter2")

	s.write(good + localProvidersYAML(t, "there")[len("providers:\n"):])
	after = s.waitForState(v1.ConfigurationLoaded)
	require.Len(t, after.Items, 2)
	require.Equal(t, before.Items[0], after.Items[0], "an unchanged provider is not rebuilt")
	require.True(t, after.Configuration.LoadedAt.After(before.Configuration.LoadedAt))
	require.Empty(t, after.Configuration.Error)
	require.Contains(t, s.metrics(), "egressfleet_providers_reload_failed 0")
	require.Contains(t, s.metrics(), `egressfleet_providers_reloads_total{result="ok"} 2`)
	require.Contains(t, s.log.String(), "kept 1, added [there], changed [], removed []")
}

func TestAPIRole_ReportsInvalidProvidersFile(t *testing.T) {
	t.Parallel()
	s := serveProviders(t, "providers: [{name: a, type: gpc}]\n")
	list := s.providers()
	require.Equal(t, v1.ConfigurationFailed, list.Configuration.State)
	require.Empty(t, list.Items)
	require.True(t, list.Configuration.LoadedAt.IsZero())
	require.Contains(t, list.Configuration.Error, `providers[0].type: "gpc" is not a provider type`)
	s.write(localProvidersYAML(t, "a"))
	require.Len(t, s.waitForState(v1.ConfigurationLoaded).Items, 1)
}

func TestAPIRole_NeedsNoProvidersFile(t *testing.T) {
	t.Parallel()
	s := serveProviders(t, "")
	status, _, body := send(t, http.MethodGet, "http://"+s.addrs.API+"/v1/providers")
	require.Equal(t, http.StatusNotFound, status)
	require.Contains(t, body, "urn:egressfleet:problem:providers-unknown")
}
