package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

var _ remote.Backend = (*injector)(nil)

// fault is one way for a call to fail. An error from before keeps the call from the backend. An
// error from after simulates a lost response.
type fault struct {
	name          string
	perMille      int // probability per call
	before, after fake.Hook
}

// forceAfterCalls is the number of calls, per fault of an operation, after which a fault that
// has not occurred yet is forced.
const forceAfterCalls = 10

const (
	lateFailure   = "late failure"
	falseNotFound = "false NotFound"
)

// faultTable lists the faults of each provider operation.
func faultTable() map[string][]fault {
	return map[string][]fault{
		providers.OpCreate: {
			failing(providers.ErrTransient, 80), failing(providers.ErrQuotaExceeded, 40), failing(providers.ErrPermanent, 30),
			{name: "hang", perMille: 40, before: fake.Hanging},
			{name: "slow", perMille: 60, before: delayCall},
			{name: "lost response", perMille: 80, after: fake.Failing(providers.ErrTransient)},
			{name: "hang after success", perMille: 40, after: fake.Hanging},
			{name: lateFailure, perMille: 40},
		},
		providers.OpGet: {
			failing(providers.ErrTransient, 40), failing(providers.ErrQuotaExceeded, 15), failing(providers.ErrPermanent, 15),
			{name: "hang", perMille: 10, before: fake.Hanging},
			{name: falseNotFound, perMille: 40, before: fake.Failing(providers.ErrNotFound)},
		},
		providers.OpDelete: {
			failing(providers.ErrTransient, 80), failing(providers.ErrQuotaExceeded, 30), failing(providers.ErrPermanent, 30),
			{name: "hang", perMille: 40, before: fake.Hanging},
			{name: "lost response", perMille: 80, after: fake.Failing(providers.ErrTransient)},
			{name: "hang after success", perMille: 40, after: fake.Hanging},
		},
		providers.OpList: {
			failing(providers.ErrTransient, 100), failing(providers.ErrQuotaExceeded, 50), failing(providers.ErrPermanent, 50),
			{name: "hang", perMille: 50, before: fake.Hanging},
		},
	}
}

func failing(class providers.Class, perMille int) fault {
	return fault{name: string(class), perMille: perMille, before: fake.Failing(class)}
}

const slowCallDelay = 1500 * time.Millisecond

// delayCall ignores cancellation, so the call may reach the backend after its caller has died.
func delayCall(context.Context) error {
	<-time.After(slowCallDelay)
	return nil
}

// injector injects faults into a backend until heal is called. The same seed and call order
// produce the same faults.
type injector struct {
	*backend
	mu             sync.Mutex
	random         *rand.Rand
	healed         bool
	falselyMissing map[string]bool // IDs that have had their one false NotFound
	failed         map[string]bool // UIDs that have had their one late failure
	counts         map[string]int  // by operation and fault
	calls          map[string]int  // by operation
}

func newInjector(b *backend, random *rand.Rand) *injector {
	return &injector{
		backend: b, random: random,
		falselyMissing: map[string]bool{}, failed: map[string]bool{}, counts: map[string]int{}, calls: map[string]int{},
	}
}

// heal stops fault injection.
func (f *injector) heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.healed = true
}

// missing returns the faults that have not been injected yet.
func (f *injector) missing() (names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for op, all := range faultTable() {
		for _, t := range all {
			// List calls are too rare to require all of their faults.
			if op != providers.OpList && f.counts[op+" "+t.name] == 0 {
				names = append(names, op+" "+t.name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// String lists how often each fault was injected.
func (f *injector) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	parts := make([]string, 0, len(f.counts))
	for _, name := range slices.Sorted(maps.Keys(f.counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", name, f.counts[name]))
	}
	return strings.Join(parts, ", ")
}

// draw picks the fault for a call. The zero fault has no effect.
func (f *injector) draw(op, id string) fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.random.IntN(1000)
	f.calls[op]++
	if f.healed {
		return fault{}
	}
	for i, t := range faultTable()[op] {
		n -= t.perMille
		if n >= 0 && !f.overdue(op, i, t) || !f.allowed(t, id) {
			continue
		}
		f.counts[op+" "+t.name]++
		return t
	}
	return fault{}
}

// overdue reports whether an operation's i-th fault must be forced. Forcing gives full coverage
// on a slow machine, which makes fewer calls.
func (f *injector) overdue(op string, i int, t fault) bool {
	return f.counts[op+" "+t.name] == 0 && f.calls[op] >= forceAfterCalls*(i+1)
}

// allowed reports whether t may be injected for an instance ID or UID.
func (f *injector) allowed(t fault, id string) bool {
	switch t.name {
	case falseNotFound:
		return f.allowFalseNotFound(id)
	case lateFailure:
		return markOnce(f.failed, id)
	default:
		return true
	}
}

// allowFalseNotFound allows one false NotFound per instance. It allows none after a delete was
// accepted, because the workflow then expects NotFound and trusts it.
func (f *injector) allowFalseNotFound(id string) bool {
	return f.isLive(id) && markOnce(f.falselyMissing, id)
}

// randomClass picks an error class for a failed create.
func (f *injector) randomClass() providers.Class {
	f.mu.Lock()
	defer f.mu.Unlock()
	classes := []providers.Class{providers.ErrTransient, providers.ErrQuotaExceeded, providers.ErrPermanent}
	return classes[f.random.IntN(len(classes))]
}

func markOnce(seen map[string]bool, id string) bool {
	existed := seen[id]
	seen[id] = true
	return !existed
}

// Create calls the backend with fault injection.
func (f *injector) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	t := f.draw(providers.OpCreate, req.UID)
	if t.name == lateFailure {
		f.failNext(req.Placement.Zone, f.randomClass())
	}
	return callWithFault(ctx, t, providers.OpCreate, func(ctx context.Context) (string, error) {
		return f.backend.Create(ctx, req)
	})
}

// Get calls the backend with fault injection.
func (f *injector) Get(ctx context.Context, id string) (*providers.Instance, error) {
	t := f.draw(providers.OpGet, id)
	return callWithFault(ctx, t, providers.OpGet, func(ctx context.Context) (*providers.Instance, error) {
		return f.backend.Get(ctx, id)
	})
}

// Delete calls the backend with fault injection.
func (f *injector) Delete(ctx context.Context, id string) error {
	t := f.draw(providers.OpDelete, id)
	_, err := callWithFault(ctx, t, providers.OpDelete, func(ctx context.Context) (any, error) {
		return nil, f.backend.Delete(ctx, id)
	})
	return err
}

// Inventory calls the backend with fault injection.
func (f *injector) Inventory(ctx context.Context) (providers.Inventory, error) {
	return callWithFault(ctx, f.draw(providers.OpList, ""), providers.OpList, f.backend.Inventory)
}

// callWithFault runs do between the fault's hooks. A delayed call is not cancelled with ctx.
func callWithFault[T any](
	ctx context.Context, t fault, op string, do func(context.Context) (T, error),
) (out T, err error) {
	var zero T
	if t.before != nil {
		if err := t.before(ctx); err != nil {
			return zero, providerError(op, err)
		}
		ctx = context.WithoutCancel(ctx)
	}
	if out, err = do(ctx); err == nil && t.after != nil {
		return zero, providerError(op, t.after(ctx))
	}
	return out, err
}

// providerError adds the operation and provider name to a hook's error.
func providerError(op string, err error) error {
	cause := err
	if e, ok := errors.AsType[*providers.Error](err); ok {
		cause = e.Err
	}
	return providers.Wrap(providers.ClassOf(err), op, providerName, "", cause)
}
