package digitalocean_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

// newBusyFixture returns the ID of a running Droplet, whose provider has just sent many requests.
// during runs while its next Get waits for others to join.
func newBusyFixture(t *testing.T, during func(*fixture)) (*fixture, string) {
	t.Helper()
	f := newFixture(t, dofake.Options{FirewallDelay: time.Second})
	id := f.create(request(name))
	f.running(id)
	f.clock.advance(time.Minute)
	for range 10 { // of two requests each
		f.get(id)
	}
	f.sent()
	f.p.SetClock(f.clock.now, func(ctx context.Context, d time.Duration) error {
		if d > 0 {
			during(f)
		}
		return f.clock.sleep(ctx, d)
	})
	return f, id
}

func TestGet_UsesListingsWhileRequestsAreScarce(t *testing.T) {
	t.Parallel()
	f, id := newBusyFixture(t, func(*fixture) {})
	assert.Equal(t, providers.StateRunning, f.get(id).State)
	assert.Equal(t, []string{"GET /v2/firewalls", "GET /v2/droplets"}, f.sent())
}

func TestGet_BatchIsNotOlderThanTheCall(t *testing.T) {
	t.Parallel()
	f, id := newBusyFixture(t, func(f *fixture) { f.SetStatus(name, "off") })
	assert.Equal(t, providers.StateStopped, f.get(id).State)

	f, id = newBusyFixture(t, func(f *fixture) { f.Remove(name) })
	assert.ErrorIs(t, f.getError(id), providers.ErrNotFound)

	f, id = newBusyFixture(t, func(f *fixture) {
		firewalls, _, err := f.console().Firewalls.List(t.Context(), nil)
		if assert.NoError(t, err) && assert.Len(t, firewalls, 1) {
			_, err = f.console().Firewalls.Delete(t.Context(), firewalls[0].ID)
			assert.NoError(t, err)
		}
	})
	assert.Equal(t, providers.StateProvisioning, f.get(id).State)
}

func TestBudget_KeepsATurnThatTheCallerCannotWaitFor(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.p.SetClock(f.clock.now, func(context.Context, time.Duration) error { return nil }) // no time passes
	var wait time.Duration
	for wait == 0 {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, err := f.p.Get(ctx, "droplets/1/none")
		cancel()
		wait = providers.RetryAfter(err)
	}
	require.Less(t, wait, 11*time.Second)
}
