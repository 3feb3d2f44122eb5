package lifecycle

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
func (inj *injector) heal() {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	inj.healed = true
}

// missing returns the faults that have not been injected yet.
func (inj *injector) missing() (names []string) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	for op, all := range faultTable() {
		for _, f := range all {
			// List calls are too rare to require all of their faults.
			if op != providers.OpList && inj.counts[op+" "+f.name] == 0 {
				names = append(names, op+" "+f.name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// String lists how often each fault was injected.
func (inj *injector) String() string {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	parts := make([]string, 0, len(inj.counts))
	for _, name := range slices.Sorted(maps.Keys(inj.counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", name, inj.counts[name]))
	}
	return strings.Join(parts, ", ")
}

// draw picks the fault for a call. The zero fault has no effect.
func (inj *injector) draw(op, id string) fault {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	n := inj.random.IntN(1000)
	inj.calls[op]++
	if inj.healed {
		return fault{}
	}
	for i, f := range faultTable()[op] {
		n -= f.perMille
		if n >= 0 && !inj.overdue(op, i, f) || !inj.allowed(f, id) {
			continue
		}
		inj.counts[op+" "+f.name]++
		return f
	}
	return fault{}
}

// overdue reports whether an operation's i-th fault must be forced. Forcing gives full coverage
// on a slow machine, which makes fewer calls.
func (inj *injector) overdue(op string, i int, f fault) bool {
	return inj.counts[op+" "+f.name] == 0 && inj.calls[op] >= forceAfterCalls*(i+1)
}

// allowed reports whether f may be injected for an instance ID or UID.
func (inj *injector) allowed(f fault, id string) bool {
	switch f.name {
	case falseNotFound:
		return inj.allowFalseNotFound(id)
	case lateFailure:
		return markOnce(inj.failed, id)
	default:
		return true
	}
}

// allowFalseNotFound allows one false NotFound per instance. It allows none after a delete was
// accepted, because the workflow then expects NotFound and trusts it.
func (inj *injector) allowFalseNotFound(id string) bool {
	return inj.isLive(id) && markOnce(inj.falselyMissing, id)
}

// randomClass picks an error class for a failed create.
func (inj *injector) randomClass() providers.Class {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	classes := []providers.Class{providers.ErrTransient, providers.ErrQuotaExceeded, providers.ErrPermanent}
	return classes[inj.random.IntN(len(classes))]
}

func markOnce(seen map[string]bool, id string) bool {
	existed := seen[id]
	seen[id] = true
	return !existed
}

// Create calls the backend with fault injection.
func (inj *injector) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	f := inj.draw(providers.OpCreate, req.UID)
	if f.name == lateFailure {
		inj.failNext(req.Placement.Zone, inj.randomClass())
	}
	return callWithFault(ctx, f, providers.OpCreate, func(ctx context.Context) (string, error) {
		return inj.backend.Create(ctx, req)
	})
}

// Get calls the backend with fault injection.
func (inj *injector) Get(ctx context.Context, id string) (*providers.Instance, error) {
	f := inj.draw(providers.OpGet, id)
	return callWithFault(ctx, f, providers.OpGet, func(ctx context.Context) (*providers.Instance, error) {
		return inj.backend.Get(ctx, id)
	})
}

// Delete calls the backend with fault injection.
func (inj *injector) Delete(ctx context.Context, id string) error {
	f := inj.draw(providers.OpDelete, id)
	_, err := callWithFault(ctx, f, providers.OpDelete, func(ctx context.Context) (any, error) {
		return nil, inj.backend.Delete(ctx, id)
	})
	return err
}

// Inventory calls the backend with fault injection.
func (inj *injector) Inventory(ctx context.Context) (providers.Inventory, error) {
	return callWithFault(ctx, inj.draw(providers.OpList, ""), providers.OpList, inj.backend.Inventory)
}

// callWithFault runs do between the fault's hooks. A delayed call is not cancelled with ctx.
func callWithFault[T any](
	ctx context.Context, f fault, op string, do func(context.Context) (T, error),
) (out T, err error) {
	var zero T
	if f.before != nil {
		if err := f.before(ctx); err != nil {
			return zero, providerError(op, err)
		}
		ctx = context.WithoutCancel(ctx)
	}
	if out, err = do(ctx); err == nil && f.after != nil {
		return zero, providerError(op, f.after(ctx))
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
