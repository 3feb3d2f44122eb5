package providertest

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// observer receives the result of each provider call.
type observer func(op string, result any, err error)

// exercise calls every method with valid arguments, invalid arguments and a cancelled context.
// It returns the instance's ID.
func (f *fixture) exercise(ctx context.Context, req providers.CreateRequest, observe observer) string {
	f.Helper()
	id, err := f.p.Create(ctx, req)
	observe(providers.OpCreate, id, err)
	if err != nil {
		return id
	}
	conflicting := req
	conflicting.UID += "-other"
	f.callAll(ctx, conflicting, "not an ID", observe) // must run while the name is taken
	f.callAll(ctx, req, id, observe)
	if checker, ok := providers.As[providers.Checker](f.p); ok {
		observe("check", checker.Check(ctx), nil)
	}
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	f.callAll(cancelled, req, id, observe)
	return id
}

// callAll calls Create, Get, ListByTag, Inventory and finally Delete.
func (f *fixture) callAll(ctx context.Context, req providers.CreateRequest, id string, observe observer) {
	createdID, err := f.p.Create(ctx, req)
	observe(providers.OpCreate, createdID, err)
	found, err := f.p.Get(ctx, id)
	observe(providers.OpGet, derefInstance(found), err)
	all, err := f.p.ListByTag(ctx)
	observe(providers.OpList, all, err)
	if inventorier, ok := providers.As[providers.Inventorier](f.p); ok {
		inventory, err := inventorier.Inventory(ctx)
		observe(providers.OpList, inventory, err)
	}
	observe(providers.OpDelete, nil, f.p.Delete(ctx, id))
}

// derefInstance makes fmt print the instance's fields rather than a pointer.
func derefInstance(found *providers.Instance) any {
	if found == nil {
		return nil
	}
	return *found
}

// stalledCalls lets every method time out against a stalled backend.
func (f *fixture) stalledCalls(ctx context.Context, req providers.CreateRequest, id string, observe observer) {
	release := f.suite.Lab.Stall(f.hostT, f.p)
	defer release()
	for _, c := range f.calls(req, id) {
		bounded, cancel := context.WithTimeout(ctx, max(f.suite.Poll, time.Millisecond))
		observe(c.op, nil, f.callPromptly(bounded, c))
		cancel()
	}
}
