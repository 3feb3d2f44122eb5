package fake

import (
	"context"
	"errors"
	"sync"

	"github.com/egressfleet/egressfleet/providers"
)

var (
	_ providers.Provider    = (*Faults)(nil)
	_ providers.Inventorier = (*Faults)(nil)
	_ providers.Unwrapper   = (*Faults)(nil)
)

// Faults wraps a Provider to inject errors, delays and stale reads, and records its calls.
// Operations are named by the providers.Op constants.
type Faults struct {
	*Provider
	mu       sync.Mutex
	before   map[string]Hook
	after    map[string]Hook
	calls    map[string]int
	next     map[string][]error // queued by NextErr
	recorded []Call
	visibility
}

// WithFaults wraps p with no faults enabled.
func WithFaults(p *Provider) *Faults {
	return &Faults{
		Provider: p, before: map[string]Hook{}, after: map[string]Hook{}, calls: map[string]int{},
		next:       map[string][]error{},
		visibility: visibility{unseen: map[string]int{}, created: map[string]bool{}, omitted: map[string]bool{}},
	}
}

// Unwrap returns the underlying provider.
func (f *Faults) Unwrap() providers.Provider { return f.Provider }

// Before sets a hook to run before op. If it fails, the backend is not called. A nil hook
// removes it.
func (f *Faults) Before(op string, h Hook) { f.set(f.before, op, h) }

// After sets a hook to run after op. Its error simulates a lost response. A nil hook removes it.
func (f *Faults) After(op string, h Hook) { f.set(f.after, op, h) }

// Break makes every call fail with the class until Heal.
func (f *Faults) Break(class providers.Class) {
	for _, op := range []string{providers.OpCreate, providers.OpGet, providers.OpDelete, providers.OpList} {
		f.Before(op, Failing(class))
	}
}

// Heal removes all hooks, queued errors and stale reads.
func (f *Faults) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.before)
	clear(f.after)
	clear(f.next)
	f.clear()
}

// Calls returns how often op was called, including failed calls.
func (f *Faults) Calls(op string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[op]
}

// Create calls Provider.Create with faults applied.
func (f *Faults) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	call := func() (string, error) {
		id, err := f.Provider.Create(ctx, req)
		if err == nil {
			f.hideNew(id)
		}
		return id, err
	}
	return withHooks(ctx, f, target{providers.OpCreate, ID(req.Name), req.Attempt}, call)
}

// Get calls Provider.Get with faults applied.
func (f *Faults) Get(ctx context.Context, id string) (*providers.Instance, error) {
	call := func() (*providers.Instance, error) {
		if f.consumeHiddenRead(id) {
			return nil, f.wrap(providers.ErrNotFound, providers.OpGet, id, errNotFound(id))
		}
		return f.Provider.Get(ctx, id)
	}
	return withHooks(ctx, f, target{op: providers.OpGet, id: id}, call)
}

// Delete calls Provider.Delete with faults applied.
func (f *Faults) Delete(ctx context.Context, id string) error {
	call := func() (any, error) {
		f.forget(id)
		return nil, f.Provider.Delete(ctx, id)
	}
	_, err := withHooks(ctx, f, target{op: providers.OpDelete, id: id}, call)
	return err
}

// ListByTag calls Provider.ListByTag with faults applied.
func (f *Faults) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	call := func() ([]providers.Instance, error) {
		all, err := f.Provider.ListByTag(ctx)
		return f.filterVisible(all), err
	}
	return withHooks(ctx, f, target{op: providers.OpList}, call)
}

// Inventory calls Provider.Inventory with the faults of OpList applied.
func (f *Faults) Inventory(ctx context.Context) (providers.Inventory, error) {
	call := func() (providers.Inventory, error) {
		inventory, err := f.Provider.Inventory(ctx)
		inventory.Instances = f.filterVisible(inventory.Instances)
		return inventory, err
	}
	return withHooks(ctx, f, target{op: providers.OpList}, call)
}

// target identifies the operation and instance of a call.
type target struct {
	op, id  string
	attempt int // Create only
}

func withHooks[T any](ctx context.Context, f *Faults, tgt target, call func() (T, error)) (out T, err error) {
	before, after := f.beginCall(tgt.op)
	panicked := true
	defer func() { f.record(tgt, err, panicked) }()
	var zero T
	if err = before(ctx); err != nil {
		panicked, err = false, f.completeError(tgt, err)
		return zero, err
	}
	out, err = call()
	if hookErr := after(ctx); hookErr != nil {
		out, err = zero, f.completeError(tgt, hookErr)
	}
	panicked = false
	return out, err
}

// completeError adds the operation, provider and ID, which a hook does not know, to its error.
func (f *Faults) completeError(tgt target, err error) error {
	e, ok := errors.AsType[*providers.Error](err)
	if !ok || e.Op != "" {
		return err
	}
	return providers.Wrap(e.Class, tgt.op, f.name, tgt.id, e.Err)
}

func (f *Faults) beginCall(op string) (before, after Hook) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls[op]++
	before, after = orNoop(f.before[op]), orNoop(f.after[op])
	if queue := f.next[op]; len(queue) > 0 {
		f.next[op] = queue[1:]
		before = func(context.Context) error { return queue[0] }
	}
	return before, after
}

func (f *Faults) set(hooks map[string]Hook, op string, h Hook) {
	f.mu.Lock()
	defer f.mu.Unlock()
	hooks[op] = h
}

func orNoop(h Hook) Hook {
	if h == nil {
		return func(context.Context) error { return nil }
	}
	return h
}
