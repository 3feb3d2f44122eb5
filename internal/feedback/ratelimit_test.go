package feedback_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
)

func TestRateLimit_ReachesAnotherBoxAndBansNothing(t *testing.T) {
	t.Parallel()
	api, gateway := newFixture(), newFixture()
	var local, remote []feedback.RateLimit
	api.OnRateLimit(func(l feedback.RateLimit) { local = append(local, l) })
	gateway.OnRateLimit(func(l feedback.RateLimit) { l.At = l.At.UTC(); remote = append(remote, l) })
	limit := feedback.RateLimit{Domain: "example.com", Exit: "2001:db8::7", At: epoch, RetryAfter: 1500 * time.Millisecond}
	api.TakeRateLimit(limit)
	require.Equal(t, []feedback.RateLimit{limit}, local)
	api.start(t, false)()
	require.Empty(t, api.batches[0].Reports, "it counts against no proxy")

	ban := api.batches[0].Bans[0]
	gateway.bans.Bans = map[string]map[string]int64{ban.Domain: {ban.Key: epoch.Add(time.Hour).Unix()}}
	gateway.Load(t.Context())
	limit.Relayed = true
	require.Equal(t, []feedback.RateLimit{limit}, remote)
	require.False(t, gateway.For("example.com")(limit.Exit))
}

func TestUnpause_SendsEachOneThatWaitsInTheQueue(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.ShareUnpause("example.com", epoch)
	f.ShareUnpause("example.com", epoch.Add(time.Second))
	f.start(t, false)()
	require.Len(t, f.batches[0].Bans, 2, "only the second lifts a pause that began between them")
}
