package digitalocean_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/digitalocean/godo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

func TestBudget_CallerThatNeverRestsGetsNo429(t *testing.T) {
	t.Parallel()
	const perHour = 400 // more than a minute's, and quicker to use up than the real limit
	f := newFixture(t, dofake.Options{RequestsPerHour: perHour})
	for end := f.clock.now().Add(70 * time.Minute); f.clock.now().Before(end); {
		if err := f.getError("droplets/1/none"); providers.RetryAfter(err) > 0 {
			f.clock.advance(providers.RetryAfter(err))
		}
	}
	total, throttled := f.Requests()
	assert.Zero(t, throttled)
	assert.Greater(t, total, perHour, "requests resume when the hour's oldest expire")
}

func TestBudget_PausesAfterAnotherClientHasUsedTheMinute(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.SetMinuteBudget(0)
	for range 3 {
		err := f.getError("droplets/1/none")
		require.ErrorIs(t, err, providers.ErrQuotaExceeded)
		require.InDelta(t, time.Minute, providers.RetryAfter(err), float64(time.Second))
	}
	total, _ := f.Requests()
	assert.Equal(t, 1, total)
	assert.Equal(t, "RateLimited", f.p.Check(t.Context())[0].Reason)
	f.clock.advance(time.Minute)
	assert.True(t, f.p.Check(t.Context())[0].Ready)
}

func TestBudget_WaitingRequestSeesALaterPause(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.SetBudget(40)
	overtaken := false
	f.p.SetClock(f.clock.now, func(ctx context.Context, d time.Duration) error {
		if !overtaken { // by a request that finds the hour's nearly used up
			overtaken = true
			f.p.Check(ctx)
		}
		return f.clock.sleep(ctx, d)
	})
	require.ErrorIs(t, f.getError("droplets/1/none"), providers.ErrQuotaExceeded)
	assert.Equal(t, []string{"GET /v2/account"}, f.sent())
}

func TestGet_BootingDropletsShareAListing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{BootTime: 2 * time.Minute})
	var ids []string
	for i := range 8 {
		ids = append(ids, f.create(request(fmt.Sprint("proxy-", i))))
	}
	f.sent()
	for _, id := range ids {
		assert.Equal(t, providers.StateProvisioning, f.get(id).State)
	}
	assert.Equal(t, []string{"GET /v2/droplets"}, f.sent())
}

const listKeys = "GET /v2/account/keys"

func TestBudget_LimitOnKeyListingsPausesNothingElse(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	for range 10 {
		_, _, err := f.console().Keys.List(t.Context(), nil)
		require.NoError(t, err)
	}
	err := f.createError(request(name))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	assert.ErrorContains(t, err, "SSH keys")
	assert.True(t, f.p.Check(t.Context())[0].Ready)

	f.clock.advance(providers.RetryAfter(err))
	f.create(request(name))
	assert.True(t, f.p.Check(t.Context())[0].Ready)
}

func TestKeys_AreListedOncePerOperation(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.delete(f.create(request(name)))
	f.sent()
	left, err := f.p.PruneShared(t.Context())
	require.NoError(t, err)
	assert.Empty(t, left)
	assert.Equal(t, 1, count(f.sent(), listKeys), "prune")

	names := []string{"ann", "bob", "eve"}
	for _, name := range names {
		public, err := cloudapi.DiscardedKey()
		require.NoError(t, err)
		_, _, err = f.console().Keys.Create(t.Context(), &godo.KeyCreateRequest{Name: name, PublicKey: public})
		require.NoError(t, err)
	}
	f.configure(func(c *digitalocean.Config) { c.SSHKeys = names })
	f.create(request(name))
	assert.Len(t, f.Spec(name).SSHKeys, len(names))
	assert.Equal(t, 1, count(f.sent(), listKeys), "create")
	f.p.Diagnose(t.Context(), providers.Plan{Instances: 1, Port: port})
	assert.Equal(t, 2, count(f.sent(), listKeys), "the probe of the scope, and the named keys")
}

// "down" repeats the listing while it waits.
func TestKeys_AreListedOnceAMinuteByIdleListings(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	for range 5 {
		f.list()
	}
	assert.Equal(t, 1, count(f.sent(), listKeys))

	f.delete(f.create(request(name)))
	f.list()
	assert.Empty(t, f.Resources(), "a key that the provider has created since then is deleted at once")
}

// aboutToEnd is a context whose deadline has come, but whose timer has not fired yet.
type aboutToEnd struct{ context.Context }

func (aboutToEnd) Deadline() (time.Time, bool) { return time.Now(), true }

func TestCreate_WithNoTimeToWaitDoesNotBlameAnEmptyQueue(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	_, err := f.p.Create(aboutToEnd{t.Context()}, request(name))
	require.NoError(t, err)
}
