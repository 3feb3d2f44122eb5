package firewall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

const (
	home  = "203.0.113.7"
	moved = "198.51.100.9"
	down  = "" // an answer that fails the lookup
	// round is long enough for one round of lookups.
	round = lookupInterval + confirmations*confirmPause
)

// cloud is a provider with a firewall. Its fields are guarded by the fixture's mutex.
type cloud struct {
	providers.Provider
	mu      *sync.Mutex
	ranges  *providers.SourceRanges
	written []string // each distinct content of the firewall
	err     error
	hang    bool
	shared  *sharedFirewall // nil unless another worker has the same provider
}

func (c *cloud) SourceRanges() *providers.SourceRanges { return c.ranges }

func (c *cloud) SyncFirewall(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hang {
		c.mu.Unlock()
		<-ctx.Done()
		c.mu.Lock()
		return ctx.Err()
	}
	if c.shared != nil {
		return c.shared.sync(c.ranges)
	}
	ranges, err := c.ranges.Current()
	if err = errors.Join(err, c.err); err == nil {
		c.written = slices.Compact(append(c.written, fmt.Sprint(ranges)))
	}
	return err
}

// fixture runs a Keeper in a synctest bubble.
type fixture struct {
	*testing.T
	keeper *Keeper
	log    output.Log

	mu      sync.Mutex
	clouds  map[string]*cloud
	answers []string // given in turn, for ever
	lookups int
}

func newFixture(t *testing.T, answers ...string) *fixture {
	t.Helper()
	f := &fixture{T: t, clouds: map[string]*cloud{}, answers: answers}
	f.keeper = NewKeeper(f.lookup, slog.New(slog.NewTextHandler(&f.log, nil)))
	return f
}

func (f *fixture) lookup(context.Context) (netip.Addr, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	answer := f.answers[f.lookups%len(f.answers)]
	f.lookups++
	if answer == down {
		return netip.Addr{}, errors.New("the target is down")
	}
	return netip.ParseAddr(answer)
}

func (f *fixture) Names() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.clouds))
}

func (f *fixture) Lookup(name string) (providers.Provider, func(), bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c, ok := f.clouds[name]; ok {
		return c, func() {}, true
	}
	return nil, func() {}, false
}

func (f *fixture) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fixture) answer(answers ...string) { f.set(func() { f.answers, f.lookups = answers, 0 }) }

// add builds a provider, whose firewall is manual if there are no ranges.
func (f *fixture) add(name string, ranges ...string) *cloud {
	c := &cloud{mu: &f.mu}
	if len(ranges) > 0 {
		var err error
		c.ranges, err = providers.ParseSourceRanges(ranges)
		require.NoError(f, err)
	}
	f.keeper.Prepare(c)
	f.set(func() { f.clouds[name] = c })
	return c
}

func (f *fixture) reloaded(name string) {
	f.keeper.Reloaded(registry.Outcome{Change: registry.Change{Added: []string{name}}})
	synctest.Wait()
}

func (f *fixture) start() {
	done := make(chan struct{})
	go func() { f.keeper.Run(f.Context(), f); close(done) }()
	f.Cleanup(func() { <-done })
	synctest.Wait()
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// requireWritten checks the addresses that c's firewall has admitted, one at a time.
func (f *fixture) requireWritten(c *cloud, addresses ...string) {
	f.Helper()
	var want []string
	for _, address := range addresses {
		want = append(want, "["+address+"/32]")
	}
	f.set(func() { require.Equal(f, want, c.written) })
}

func (f *fixture) logged(text string) int { return strings.Count(f.log.String(), text) }

func TestKeeper_FollowsTheAddressAndLogsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, home)
		auto, fixed := f.add("auto", "auto"), f.add("fixed", "192.0.2.0/24")
		f.start()
		f.requireWritten(auto, home)
		f.answer(moved)
		advance(round)
		f.requireWritten(auto, home, moved)
		advance(time.Hour)
		f.requireWritten(fixed)
		require.Equal(t, 1, f.logged("address="+moved+" previous="+home))
		require.Equal(t, 4, f.logged("\n"), "two addresses and two updates")
	})
}

func TestKeeper_KeepsTheRuleWithoutAConfirmedAnswer(t *testing.T) {
	for name, answers := range map[string][]string{
		"target down":         {down},
		"confirmation fails":  {moved, moved, down},
		"alternating uplinks": {moved, home},
		"mostly the other":    {moved, home, moved, moved, moved, moved},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, home)
				c := f.add("a", "auto")
				f.start()
				f.answer(answers...)
				advance(time.Hour)
				f.requireWritten(c, home)
				require.Equal(t, 1, f.logged("level=WARN"))

				f.answer(moved)
				advance(settleTime + round)
				f.requireWritten(c, home, moved)
			})
		})
	}
}

func TestKeeper_StartsWhileTheTargetIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, down)
		c := f.add("a", "auto")
		f.start()
		f.reloaded("a")
		advance(24 * time.Hour)
		f.requireWritten(c)
		require.True(t, f.keeper.Behind(f, "a"))
		f.answer(home)
		advance(round)
		f.requireWritten(c, home)
		require.False(t, f.keeper.Behind(f, "a"))
	})
}

func TestKeeper_RetriesEachProviderOnItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, home)
		hanging, failing, working := f.add("a", "auto"), f.add("b", "auto"), f.add("c", "auto")
		hanging.hang, failing.err = true, errors.New("403")
		f.start()
		f.requireWritten(working, home)
		advance(time.Hour)
		require.Equal(t, 2, f.logged("cannot update the firewall"))
		f.answer(moved)
		advance(round)
		f.requireWritten(working, home, moved)

		f.answer(down) // the updates need no further answer
		advance(syncTimeout)
		require.True(t, f.keeper.Behind(f, "a") && f.keeper.Behind(f, "b"))
		f.set(func() { hanging.hang, failing.err = false, nil })
		advance(syncTimeout + round)
		f.requireWritten(hanging, moved)
		f.requireWritten(failing, moved)
		require.False(t, f.keeper.Behind(f, "a") || f.keeper.Behind(f, "b"))
	})
}

func TestKeeper_RepairsAWriteThatWasInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, home)
		c := f.add("a", "auto")
		f.start()
		f.set(func() { c.written = append(c.written, "["+moved+"/32]") })
		advance(secondPassDelay)
		f.requireWritten(c, home, moved, home)
	})
}

func TestKeeper_UpdatesReloadedProvidersWhileTheTargetIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, home)
		f.add("a", "auto")
		f.start()
		f.answer(down)
		rebuilt := f.add("a", "auto")
		_, err := rebuilt.ranges.Current()
		require.NoError(t, err, "it knows the address before it is in service")
		f.reloaded("a")
		f.requireWritten(rebuilt, home)

		fixed := f.add("a", moved+"/32")
		f.reloaded("a")
		f.requireWritten(fixed, moved)
	})
}

func TestKeeper_AsksOnlyForAManagedFirewall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, down)
		f.add("manual")
		f.start()
		advance(time.Hour)
		f.set(func() { require.Zero(t, f.lookups) })
		f.add("fixed", "192.0.2.0/24")
		advance(time.Hour)
		f.set(func() { require.NotZero(t, f.lookups) })
		require.Empty(t, f.log.String(), "without auto, the target need not report an address")
	})
}

func TestKeeper_IsBehindUntilAnUpdateSucceedsAndThenReportsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, home)
		c := f.add("auto", "auto")
		f.start()
		advance(secondPassDelay + time.Second)
		require.Empty(t, f.keeper.UpdatedWithin(time.Minute), "the second pass is no new update")

		f.set(func() { c.hang = true })
		f.answer(moved)
		advance(round)
		require.True(t, f.keeper.Behind(f, "auto"))
		require.Empty(t, f.keeper.UpdatedWithin(time.Minute))

		f.set(func() { c.hang = false })
		advance(syncTimeout + minRetry)
		require.False(t, f.keeper.Behind(f, "auto"))
		require.Equal(t, []string{"auto"}, f.keeper.UpdatedWithin(time.Minute))
	})
}
