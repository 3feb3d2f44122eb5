// Package fake is an in-memory provider that supports every profile in the contract, with fault
// injection. It backs the workflow and activity tests and is the reference implementation for
// testsuite/providertest.
package fake

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

var (
	_ providers.Provider    = (*Provider)(nil)
	_ providers.Checker     = (*Provider)(nil)
	_ providers.Profiler    = (*Provider)(nil)
	_ providers.Inventorier = (*Provider)(nil)
)

// Provider stores instances in memory and behaves as its profile specifies. It is safe for
// concurrent use.
type Provider struct {
	name         string
	installation string
	profile      providers.Profile
	pollsPerStep int
	callTimeout  time.Duration
	maxCloudInit int // in bytes; 0 means no limit
	credential   Credential
	*backend
}

// New returns an empty provider. By default it belongs to DefaultInstallation, and creates and
// deletes take effect immediately.
func New(name string, opts ...Option) *Provider {
	p := &Provider{
		name: name, installation: DefaultInstallation, profile: defaultProfile(),
		callTimeout: defaultCallTimeout, backend: newBackend(),
	}
	p.credential = p.currentToken
	for _, opt := range opts {
		opt(p)
	}
	return p
}

// Reopen returns another provider over the same backend, as after a restart.
func (p *Provider) Reopen() *Provider {
	clone := *p
	return &clone
}

// Get reads one instance.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	return operate(ctx, p, target{op: providers.OpGet, id: id}, func(ctx context.Context) (*providers.Instance, error) {
		found, err := p.read(ctx, id)
		if err != nil {
			return nil, err
		}
		if found.failed != nil {
			return nil, p.wrap(found.failed.class, providers.OpCreate, id, errors.New(found.failed.text))
		}
		out := p.view(found)
		return &out, nil
	})
}

// Delete removes the instance and its volume. WithSlowDelete and WithPace delay the removal.
func (p *Provider) Delete(ctx context.Context, id string) error {
	_, err := operate(ctx, p, target{op: providers.OpDelete, id: id}, func(ctx context.Context) (any, error) {
		return nil, p.remove(ctx, id)
	})
	return err
}

// ListByTag returns the installation's marked instances, sorted by location and ID.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

// Check returns one status per location. Without quota detection it includes the instance count.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	targets := make([]providers.TargetStatus, 0, len(locations()))
	for _, loc := range locations() {
		status := providers.TargetStatus{Target: loc, Ready: true, Reason: providers.ReasonReachable}
		count, err := call(ctx, p, request{method: "instances.count", location: loc}, func() (int, error) {
			return p.count(loc), nil
		})
		switch {
		case ctx.Err() != nil:
			status = providers.TargetStatus{Target: loc, Reason: providers.ReasonTimeout, Message: ctx.Err().Error()}
		case err != nil:
			status = providers.TargetStatus{Target: loc, Reason: providers.ReasonUnreachable, Message: err.Error()}
		case p.profile.Quota == providers.QuotaAbsent:
			status.Details = map[string]string{"instances": fmt.Sprint(count)}
		}
		targets = append(targets, status)
	}
	return targets
}

// operate validates and runs one operation, classifies its error and logs the outcome.
func operate[T any](ctx context.Context, p *Provider, tgt target, run func(context.Context) (T, error)) (T, error) {
	out, err := func() (T, error) {
		var zero T
		if err := p.validateCall(ctx, tgt); err != nil {
			return zero, err
		}
		return run(ctx)
	}()
	if err != nil {
		var zero T
		out, err = zero, p.classify(tgt, err)
	}
	p.logOutcome(ctx, tgt, err)
	return out, err
}

// validateCall rejects a cancelled context or a malformed ID.
func (p *Provider) validateCall(ctx context.Context, tgt target) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if tgt.op == providers.OpList {
		return nil
	}
	pattern := p.idPattern()
	if tgt.op == providers.OpCreate || tgt.op == providers.OpPrepare {
		pattern = nameIDPattern
	}
	if !pattern.MatchString(tgt.id) {
		return p.wrap(providers.ErrPermanent, tgt.op, tgt.id,
			fmt.Errorf("malformed id %q, want <location>/<DNS label>", tgt.id))
	}
	return nil
}
