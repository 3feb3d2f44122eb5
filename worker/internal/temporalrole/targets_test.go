package temporalrole

import (
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/config"
)

func TestParseTargets_RejectsAnUnusableFallback(t *testing.T) {
	t.Parallel()
	for want, health := range map[string]config.Health{
		`health.fallbackTarget: target "https://b.example": it is a URL`: {
			Target: "a.example", FallbackTarget: "https://b.example",
		},
		"set health.target too": {FallbackTarget: "b.example"},
	} {
		_, err := ParseTargets(health)
		require.ErrorContains(t, err, want)
	}
}

func TestAddressLookup_AsksTheFallbackOnlyIfTheTargetFails(t *testing.T) {
	t.Parallel()
	answering := func(body string) probe.Target {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		target, err := probe.ParseTarget(server.Listener.Addr().String())
		require.NoError(t, err)
		target.Roots = x509.NewCertPool()
		target.Roots.AddCert(server.Certificate())
		return target
	}
	first, second, broken := answering("203.0.113.1"), answering("203.0.113.2"), answering("")

	address, err := Targets{Main: first, Fallback: second}.addressLookup()(t.Context())
	require.NoError(t, err)
	require.Equal(t, "203.0.113.1", address.String())

	address, err = Targets{Main: broken, Fallback: second}.addressLookup()(t.Context())
	require.NoError(t, err)
	require.Equal(t, "203.0.113.2", address.String())

	_, err = Targets{Main: broken, Fallback: broken}.addressLookup()(t.Context())
	problem := broken.Address() + ": its response is not one IP address"
	require.EqualError(t, err, "health.target "+problem+"; health.fallbackTarget "+problem)
}

func TestRole_WarnsOnceOfAMissingTarget(t *testing.T) {
	t.Parallel()
	for target, warnings := range map[string]int{"": 1, "127.0.0.1:1": 0} {
		targets, err := ParseTargets(config.Health{Target: target})
		require.NoError(t, err)
		var log strings.Builder
		r := &Role{Deps: Deps{Targets: targets, Log: slog.New(slog.NewTextHandler(&log, nil))}}
		r.warnIfNoTarget()
		r.warnIfNoTarget()
		require.Equal(t, warnings, strings.Count(log.String(), "EGRESSFLEET_HEALTH_TARGET"))
	}
}
