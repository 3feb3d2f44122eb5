package ceiling

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

const (
	// listingLife is how long one listing serves. Hundreds of refused creates then stay within a cloud's rate limit.
	listingLife = 10 * time.Second
	// listTimeout bounds a listing, for which other creates wait.
	listTimeout = time.Minute
	// longestCreate stands in for the deadline of a Create that has none.
	longestCreate = 10 * time.Minute
)

// ReachedError is the cause of the ErrQuotaExceeded with which a Limit refuses a create.
type ReachedError struct{ Max, Count int }

// Error names the setting.
func (e *ReachedError) Error() string {
	return fmt.Sprintf("maxInstances is %d, and the provider has %d, counting those that are being created or deleted",
		e.Max, e.Count)
}

// Limit is a provider with a ceiling.
type Limit struct {
	providers.Provider
	name   string
	max    int
	ledger *Ledger
	lister providers.Provider // for the Limit's own listings
	held   HeldFunc           // may be nil

	// changedAt is when a slot may last have become free, which outdates the listings before it.
	changedAt atomic.Pointer[time.Time]

	listing  chan struct{} // holds a value while a caller lists, and guards the rest
	listedAt time.Time     // when the latest listing began
	heldWait time.Duration // how long that listing waited for the proxies
	omitted  []string      // by that listing
}

// Attach returns p, whose configured name is name, with a ceiling of maxInstances.
func Attach(p providers.Provider, name string, maxInstances int, ledger *Ledger) *Limit {
	return &Limit{Provider: p, name: name, max: maxInstances, ledger: ledger, lister: p, listing: make(chan struct{}, 1)}
}

// Within returns l wrapped by decorate, so that metrics and traces record a refusal like any other failed create. They
// would then miss the listings that l makes itself, so l sends those through the wrapper too. Call Within before l is
// in use.
func (l *Limit) Within(decorate func(providers.Provider) providers.Provider) providers.Provider {
	l.lister = decorate(l)
	return l.lister
}

// Of returns the maxInstances of p, or nil if it has none.
func Of(p providers.Provider) *int {
	if l, ok := providers.As[*Limit](p); ok {
		return new(l.max)
	}
	return nil
}

// Unwrap implements providers.Unwrapper.
func (l *Limit) Unwrap() providers.Provider { return l.Provider }

// Create refuses a new instance if the ceiling leaves no room for it.
func (l *Limit) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	a, err := l.admit(ctx, req.UID)
	if err != nil {
		return "", err
	}
	id, err := l.Provider.Create(ctx, req)
	l.note(ctx, func(s *slots) { s.end(a, id, err, time.Now()) })
	if err != nil && providers.ClassOf(err) != providers.ErrTransient {
		l.outdateListing()
	}
	return id, err
}

// admit takes or renews the slot of uid.
func (l *Limit) admit(ctx context.Context, uid string) (a attempt, _ error) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = time.Now().Add(longestCreate)
	}
	// A repeat needs no listing. Above a lowered ceiling it does, because its instance may be gone and must stay so.
	isRepeat := false
	err := l.update(ctx, func(s *slots, _ time.Duration) {
		isRepeat = s.has(uid) && s.count() <= l.max
		if isRepeat {
			a = s.begin(uid, deadline)
		}
	})
	if err != nil || isRepeat {
		return a, err
	}

	omitted, err := l.refresh(ctx)
	if err != nil {
		return a, err
	}
	var refusal error
	err = l.update(ctx, func(s *slots, blindFor time.Duration) {
		if !s.has(uid) {
			refusal = l.refusal(s, blindFor, omitted)
		}
		if refusal == nil {
			a = s.begin(uid, deadline)
		}
	})
	return a, cmp.Or(err, refusal)
}

// refusal returns why no further slot can be given out, or nil.
func (l *Limit) refusal(s *slots, blindFor time.Duration, omitted []string) error {
	switch count := s.count(); {
	case count >= l.max:
		l.ledger.refusedAt.Store(new(time.Now()))
		return l.failure(providers.ErrQuotaExceeded, &ReachedError{Max: l.max, Count: count})
	case !s.Counted:
		return l.failure(providers.ErrTransient, fmt.Errorf(
			"maxInstances: the instances cannot be counted while these cannot be read: %s", strings.Join(omitted, ", ")))
	case blindFor > 0:
		wait := errors.New("maxInstances: waiting up to a minute for creates that began before this worker had the setting")
		return l.failure(providers.ErrQuotaExceeded, providers.WithRetryAfter(wait, blindFor))
	default:
		return nil
	}
}

// refresh merges a listing into the ledger, unless the latest still serves. It returns what that has omitted.
func (l *Limit) refresh(ctx context.Context) (omitted []string, _ error) {
	select {
	case l.listing <- struct{}{}:
		defer func() { <-l.listing }()
	case <-ctx.Done():
		return nil, l.failure(providers.ErrTransient, ctx.Err())
	}

	changedAt := l.changedAt.Load()
	isOutdated := changedAt != nil && !l.listedAt.After(*changedAt)
	// The wait for the proxies does not age a listing. While Temporal is slow, each listing would otherwise be too old
	// on arrival, and the creates would repeat that wait one after another.
	age := time.Since(l.listedAt) - l.heldWait
	if age < listingLife && !isOutdated {
		return l.omitted, nil
	}

	start := time.Now()
	listing, err := l.list(ctx)
	if err != nil {
		return nil, l.failure(providers.ClassOf(err), fmt.Errorf("maxInstances: cannot count the instances: %w", err))
	}
	unread := slices.DeleteFunc(slices.Clone(listing.Omitted), func(entry string) bool {
		return slices.Contains(listing.Pending, entry) || !cloudapi.MayCreateIn(l.Provider, entry)
	})

	heldStart := time.Now()
	listing.Instances, err = l.addHeld(ctx, listing.Instances)
	heldWait := time.Since(heldStart)
	if err != nil { // like a location that cannot be read, this frees no slot, and prevents only the first count
		gap := fmt.Sprintf("the proxies in Temporal (%v)", err)
		listing.Omitted = append(slices.Clone(listing.Omitted), gap)
		unread = append(unread, gap)
	}

	err = l.update(ctx, func(s *slots, _ time.Duration) {
		s.merge(listing, start)
		s.Counted = s.Counted || len(unread) == 0
	})
	if err != nil {
		return nil, err
	}

	l.listedAt = start
	l.heldWait = heldWait
	l.omitted = unread
	return l.omitted, nil
}

func (l *Limit) list(ctx context.Context) (providers.Inventory, error) {
	ctx, cancel := context.WithTimeout(upkeep.Skip(ctx), listTimeout)
	defer cancel()
	if full, ok := providers.As[providers.Inventorier](l.lister); ok {
		return full.Inventory(ctx)
	}
	instances, err := l.lister.ListByTag(ctx)
	return providers.Inventory{Instances: instances}, err
}

// Get notes an instance that is gone, so that the next create finds its slot free.
//
// A backend may answer NotFound for an instance that it has only just created. So that answer ends the wait for the
// instance to be listed only after a Delete.
func (l *Limit) Get(ctx context.Context, id string) (*providers.Instance, error) {
	instance, err := l.Provider.Get(ctx, id)
	if err == nil {
		l.ledger.missed.remove(id)
	}
	createFailed := providers.IsCreateFailed(err)
	if !createFailed && providers.ClassOf(err) != providers.ErrNotFound {
		return instance, err
	}
	l.ledger.missed.add(id)
	l.note(ctx, func(s *slots) {
		s.edit(id, func(taken *slot) {
			taken.Missing = true
			if createFailed || taken.Deleting {
				taken.Until = time.Now()
			}
		})
	})
	l.outdateListing()
	return instance, err
}

// Delete notes a deletion for Get.
func (l *Limit) Delete(ctx context.Context, id string) error {
	if err := l.Provider.Delete(ctx, id); err != nil {
		return err
	}
	l.note(ctx, func(s *slots) {
		s.edit(id, func(taken *slot) { taken.Deleting = true })
	})
	return nil
}

// HasRefused reports whether the ceiling has refused a create after a time.
func (l *Limit) HasRefused(after time.Time) bool {
	refusedAt := l.ledger.refusedAt.Load()
	return refusedAt != nil && refusedAt.After(after)
}

// Room returns how many slots are free.
func (l *Limit) Room(ctx context.Context) (free int, _ error) {
	if _, err := l.refresh(ctx); err != nil {
		return 0, err
	}
	err := l.update(ctx, func(s *slots, _ time.Duration) { free = max(l.max-s.count(), 0) })
	return free, err
}

func (l *Limit) outdateListing() { l.changedAt.Store(new(time.Now())) }

func (l *Limit) update(ctx context.Context, change func(*slots, time.Duration)) error {
	if err := l.ledger.update(ctx, change); err != nil {
		return l.failure(providers.ErrTransient, fmt.Errorf("maxInstances: cannot record the instances: %w", err))
	}
	return nil
}

// note records the result of a call, also of one that was cancelled. If that fails, the slot stays taken for longer.
func (l *Limit) note(ctx context.Context, change func(*slots)) {
	_ = l.ledger.update(context.WithoutCancel(ctx), func(s *slots, _ time.Duration) { change(s) })
}

func (l *Limit) failure(class providers.Class, err error) error {
	return providers.Wrap(class, providers.OpCreate, l.name, "", err)
}
