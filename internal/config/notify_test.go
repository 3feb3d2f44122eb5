package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
)

func TestNotify_NeverQuotesAURL(t *testing.T) {
	t.Parallel()
	parse := func(notify string, environ ...string) (config.Notify, error) {
		sources := config.Sources{File: "egressfleet.yaml", Environ: environ}
		version, err := sources.Parse([]byte("installation: a\nprovidersFile: p\nnotify: " + notify))
		return version.Notify, err
	}
	for notify, want := range map[string]string{
		`{url: "ntfy.example/SECRET"}`:                   "notify.url: is not an http or https URL",
		`{heartbeat: "https://a.example/SECRET two"}`:    "notify.heartbeat: is not an http or https URL",
		`{urlFile: "https://a.example/SECRET"}`:          "notify.urlFile: is a URL",
		`{url: "https://a.example/SECRET", urlFile: f}`:  "notify.url: conflicts with notify.urlFile",
		`{uri: "https://a.example/SECRET"}`:              `unknown key "uri"`,
		`"https://a.example/SECRET"`:                     "notify",
		`{url: ["https://a.example/SECRET"], after: 0s}`: "notify.",
	} {
		_, err := parse(notify)
		require.ErrorContains(t, err, want, notify)
		require.NotContains(t, err.Error(), "SECRET", notify)
	}

	file := filepath.Join(t.TempDir(), "url")
	require.NoError(t, os.WriteFile(file, []byte("SECRET"), 0o600))
	n, err := parse("{heartbeatFile: "+file+"}", "EGRESSFLEET_NOTIFY_URL=https://a.example/SECRET?m={{.text}}")
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprintf("%v %+v %#v", n, n, n), "SECRET")
	url, err := n.URL.Read()
	require.NoError(t, err)
	require.Equal(t, "https://a.example/SECRET?m={{.text}}", string(url))
	_, err = n.Heartbeat.Read()
	require.ErrorContains(t, err, "notify.heartbeatFile: the content of ")
	require.NotContains(t, err.Error(), "SECRET")
}
