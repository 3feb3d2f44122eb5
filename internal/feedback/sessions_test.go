package feedback_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
)

func TestForwardSession_ReachesAnotherBox(t *testing.T) {
	t.Parallel()
	api, gateway := newFixture(), newFixture()
	for range 3 {
		api.now = api.now.Add(time.Microsecond)
		require.True(t, api.ForwardSession("crawler", "cart7", "example.com"))
	}
	api.start(t, false)()
	require.Empty(t, api.batches[0].Reports)
	require.Len(t, api.batches[0].Bans, 1, "queued repeats are dropped")
	require.NotContains(t, fmt.Sprint(api.batches), "cart7")
	ban := api.batches[0].Bans[0]
	require.Equal(t, "token:crawler", ban.Owner)

	gateway.bans.Bans = map[string]map[string]int64{ban.Domain: {ban.Key: epoch.Add(time.Hour).Unix()}}
	gateway.Load(t.Context())
	domain, at := gateway.SessionReportedAt("crawler", "cart7", "www.example.com")
	require.Equal(t, "example.com", domain)
	require.Equal(t, epoch.Add(time.Microsecond), at)
	for _, other := range [][3]string{
		{"other", "cart7", "example.com"}, {"crawler", "cart8", "example.com"}, {"crawler", "cart7", "example.org"},
	} {
		_, at = gateway.SessionReportedAt(other[0], other[1], other[2])
		require.Zero(t, at, other)
	}
	gateway.now = api.now.Add(time.Hour)
	_, at = gateway.SessionReportedAt("crawler", "cart7", "example.com")
	require.Zero(t, at, "the report has expired")
}

func TestStore_WorksWithoutFleet(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.Store = feedback.New(nil, feedback.Options{Logger: slog.New(slog.DiscardHandler), Clock: f})
	require.True(t, f.Known())
	require.False(t, f.ForwardSession("crawler", "cart7", "example.com"))
	require.Equal(t, epoch.Add(time.Hour), f.BanStatic("static-0a", "example.com"))
	f.start(t, false)
	f.tick(time.Minute)
	require.True(t, f.For("www.example.com")("static-0a"))
	f.tick(time.Hour)
	require.False(t, f.For("www.example.com")("static-0a"))
}
