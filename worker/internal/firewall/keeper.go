// Package firewall keeps the providers' managed firewalls open to this machine, and reports when
// they are not. Keeping them open does not need Temporal.
package firewall

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/rivals"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
)

const (
	// lookupInterval is the time between rounds. After a failed round it starts at minRetry.
	lookupInterval = 30 * time.Second
	minRetry       = 2 * time.Second
	// confirmPause separates the lookups of one round.
	confirmPause = time.Second
)

var errNoTarget = errors.New("health.target is not set")

// Providers is the set of configured providers.
type Providers interface {
	Names() []string
	Lookup(name string) (p providers.Provider, release func(), ok bool)
}

// Keeper learns this machine's public address, and gives it to the providers whose sourceRanges
// contain auto.
type Keeper struct {
	lookup  func(context.Context) (netip.Addr, error)
	log     *slog.Logger
	wake    chan struct{}
	started chan struct{} // closed after the first round
	rivals  *rivals.Watch

	mu       sync.Mutex
	known    knowledge
	reloaded map[string]bool    // providers rebuilt since the last round
	updates  map[string]*update // the latest of each provider
}

// NewKeeper returns a Keeper that asks lookup, which is nil if there is no health target.
func NewKeeper(lookup func(context.Context) (netip.Addr, error), log *slog.Logger) *Keeper {
	if lookup == nil {
		lookup = func(context.Context) (netip.Addr, error) { return netip.Addr{}, errNoTarget }
	}
	return &Keeper{
		lookup: lookup, log: log, wake: make(chan struct{}, 1), started: make(chan struct{}),
		rivals:   &rivals.Watch{ReportOnly: true},
		reloaded: map[string]bool{}, updates: map[string]*update{},
	}
}

// Prepare gives the address to a provider that is not in service yet, so that a reload of the
// providers file fails no Create.
func (k *Keeper) Prepare(p providers.Provider) {
	ranges := sourceranges.Of(p)
	if ranges == nil {
		return
	}
	ranges.ReportTo(k.rivals)
	if address := k.knowledge().address; address.IsValid() {
		ranges.Learn(address)
	}
}

// Reloaded has the firewalls of changed providers updated now, rather than at their next listing. It
// does not block.
func (k *Keeper) Reloaded(o registry.Outcome) {
	if o.First || o.Err != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range o.Touched() {
		k.reloaded[name] = true
	}
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Run looks up the address regularly and updates the firewalls, until ctx is done. It makes no lookup
// while no provider manages a firewall.
func (k *Keeper) Run(ctx context.Context, all Providers) {
	var updates sync.WaitGroup
	defer updates.Wait()
	markStarted := sync.OnceFunc(func() { close(k.started) })
	delays := retryDelays()
	for ctx.Err() == nil {
		if managed := managedRanges(all); len(managed) > 0 {
			k.learn(ctx, usesAuto(managed))
		}
		k.startUpdates(ctx, all, &updates)
		markStarted()

		delay := lookupInterval
		if k.knowledge().failures > 0 {
			delay = delays.NextBackOff()
		} else {
			delays.Reset()
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-time.After(delay):
		}
	}
}

func retryDelays() *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{InitialInterval: minRetry, Multiplier: 2, MaxInterval: lookupInterval}
}

func (k *Keeper) knowledge() knowledge {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known
}

// learn runs one round of lookups.
func (k *Keeper) learn(ctx context.Context, auto bool) {
	before := k.knowledge()
	answers, err := k.ask(ctx, before)
	if ctx.Err() != nil {
		return
	}
	known := before.after(answers, err, time.Now())
	k.mu.Lock()
	k.known = known
	k.mu.Unlock()
	if known.address != before.address {
		attrs := []slog.Attr{slog.String("address", known.address.String())}
		if before.address.IsValid() {
			attrs = append(attrs, slog.String("previous", before.address.String()))
		}
		k.log.LogAttrs(ctx, slog.LevelInfo, "learned this machine's public address", attrs...)
	}
	if auto { // otherwise any TLS server is a valid target
		k.logTrouble(before, known)
	}
}

func (k *Keeper) ask(ctx context.Context, known knowledge) (answers []netip.Addr, _ error) {
	for known.needsMore(answers) {
		if len(answers) > 0 {
			if sleep.For(ctx, confirmPause) != nil {
				return nil, ctx.Err()
			}
		}
		address, err := k.lookup(ctx)
		if err != nil {
			return nil, err
		}
		answers = append(answers, address)
	}
	return answers, nil
}

func (k *Keeper) logTrouble(before, known knowledge) {
	switch {
	case known.stale() && !before.stale():
		k.log.Warn("cannot learn this machine's public address; leaving the firewalls as they are",
			slog.String("error", known.err.Error()))
	case before.stale() && !known.stale():
		k.log.Info("the health target reports this machine's public address again")
	}
	if known.rival.IsValid() && !before.rival.IsValid() {
		k.log.Warn("this machine has several public addresses; list them in sourceRanges",
			slog.String("admitted", known.address.String()), slog.String("other", known.rival.String()))
	}
}

// managedRanges returns the ranges of each provider that manages its firewall.
func managedRanges(all Providers) map[string]*providers.SourceRanges {
	managed := map[string]*providers.SourceRanges{}
	for _, name := range all.Names() {
		p, release, _ := all.Lookup(name)
		if ranges := sourceranges.Of(p); ranges != nil {
			managed[name] = ranges
		}
		release()
	}
	return managed
}

func usesAuto(managed map[string]*providers.SourceRanges) bool {
	for _, ranges := range managed {
		if ranges.IsAuto() {
			return true
		}
	}
	return false
}
