package providertest_test

import (
	"context"
	"errors"
	"slices"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// mutated wraps the fake so that a mutant can replace individual methods.
type mutated struct {
	*fake.Faults
	create    func(context.Context, providers.CreateRequest) (string, error)
	get       func(context.Context, string) (*providers.Instance, error)
	remove    func(context.Context, string) error
	list      func(context.Context) ([]providers.Instance, error)
	inventory func(context.Context) (providers.Inventory, error)
	check     func(context.Context) []providers.TargetStatus
	prepare   func(context.Context, providers.CreateRequest) error
	profile   func() providers.Profile
}

// newMutated returns a wrapper that delegates every method to f.
func newMutated(f *fake.Faults) *mutated {
	return &mutated{
		Faults: f, create: f.Create, get: f.Get, remove: f.Delete, list: f.ListByTag,
		inventory: f.Inventory, check: f.Check, profile: f.Profile, prepare: f.Prepare,
	}
}

func (m *mutated) Unwrap() providers.Provider { return m.Faults }

func (m *mutated) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	return m.create(ctx, req)
}

func (m *mutated) Get(ctx context.Context, id string) (*providers.Instance, error) {
	return m.get(ctx, id)
}

func (m *mutated) Delete(ctx context.Context, id string) error { return m.remove(ctx, id) }

func (m *mutated) ListByTag(ctx context.Context) ([]providers.Instance, error) { return m.list(ctx) }

func (m *mutated) Inventory(ctx context.Context) (providers.Inventory, error) {
	return m.inventory(ctx)
}

func (m *mutated) Check(ctx context.Context) []providers.TargetStatus { return m.check(ctx) }

func (m *mutated) Prepare(ctx context.Context, req providers.CreateRequest) error {
	return m.prepare(ctx, req)
}

func (m *mutated) Profile() providers.Profile { return m.profile() }

// mapInstances applies change to the results of Get and ListByTag.
func (m *mutated) mapInstances(change func(*providers.Instance)) {
	m.mapGet(change)
	m.mapList(change)
}

func (m *mutated) mapGet(change func(*providers.Instance)) {
	m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
		found, err := m.Faults.Get(ctx, id)
		if err == nil {
			change(found)
		}
		return found, err
	}
}

func (m *mutated) mapList(change func(*providers.Instance)) {
	m.list = func(ctx context.Context) ([]providers.Instance, error) {
		all, err := m.Faults.ListByTag(ctx)
		for i := range all {
			change(&all[i])
		}
		return all, err
	}
}

// mapRequests applies change to every create request.
func (m *mutated) mapRequests(change func(*providers.CreateRequest)) {
	m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
		change(&req)
		return m.Faults.Create(ctx, req)
	}
}

// mapErrors applies change to the errors of Create, Get, Delete and ListByTag.
func (m *mutated) mapErrors(change func(*providers.Error) error) {
	mutate := func(err error) error {
		if e, ok := errors.AsType[*providers.Error](err); ok {
			return change(e)
		}
		return err
	}
	m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
		id, err := m.Faults.Create(ctx, req)
		return id, mutate(err)
	}
	m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
		found, err := m.Faults.Get(ctx, id)
		return found, mutate(err)
	}
	m.remove = func(ctx context.Context, id string) error { return mutate(m.Faults.Delete(ctx, id)) }
	m.list = func(ctx context.Context) ([]providers.Instance, error) {
		all, err := m.Faults.ListByTag(ctx)
		return all, mutate(err)
	}
}

// listMatching makes a successful ListByTag return every backend instance that matches keep.
func (m *mutated) listMatching(keep func(providers.Instance) bool) {
	m.list = func(ctx context.Context) ([]providers.Instance, error) {
		if _, err := m.Faults.ListByTag(ctx); err != nil {
			return nil, err
		}
		return slices.DeleteFunc(m.Instances(), func(i providers.Instance) bool { return !keep(i) }), nil
	}
}

// mapIDs encodes the IDs in results and decodes those in arguments.
func (m *mutated) mapIDs(encode, decode func(string) string) {
	m.create = func(ctx context.Context, req providers.CreateRequest) (string, error) {
		id, err := m.Faults.Create(ctx, req)
		return encode(id), err
	}
	change := func(i *providers.Instance) { i.ID = encode(i.ID) }
	m.get = func(ctx context.Context, id string) (*providers.Instance, error) {
		found, err := m.Faults.Get(ctx, decode(id))
		if err == nil {
			change(found)
		}
		return found, err
	}
	m.remove = func(ctx context.Context, id string) error { return m.Faults.Delete(ctx, decode(id)) }
	m.mapList(change)
	m.inventory = func(ctx context.Context) (providers.Inventory, error) {
		inventory, err := m.Faults.Inventory(ctx)
		for n := range inventory.Instances {
			change(&inventory.Instances[n])
		}
		return inventory, err
	}
}
