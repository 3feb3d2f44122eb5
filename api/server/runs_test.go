package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestRuns_AreShownOnlyToATokenThatSeesEverything(t *testing.T) {
	t.Parallel()
	runs := []v1.Run{{Program: "nightly.sh", StartedAt: epoch, MissingPages: 6, Shortfall: "6 pages are missing"}}
	s := newFixture()
	handlerWith := func(keys server.Keys) *server.Server {
		return newServer(s.fleet, server.Options{Clock: s.clock, Keys: keys, Runs: func() []v1.Run { return runs }})
	}

	h := handlerWith(replicaKeys()).Handler()
	got, problems := statusAs(t, h, "viewer")
	require.Equal(t, runs, got.Runs)
	require.Empty(t, problems, "a shortfall sends no alert")
	require.Regexp(t, "(?s)nightly.sh.*data-run", getAs(t, h, "viewer", "/").Body.String())

	for token, keys := range map[string]server.Keys{
		"crawl-only": replicaKeys(), "gold-only": replicaKeys(), "shop": shopToken(t, "shop.test"),
	} {
		h := handlerWith(keys).Handler()
		got, _ := statusAs(t, h, token)
		require.Empty(t, got.Runs, token)
		require.NotRegexp(t, "nightly.sh|data-run", getAs(t, h, token, "/").Body.String(), token)
	}
}
