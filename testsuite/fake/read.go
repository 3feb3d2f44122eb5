package fake

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/providers"
)

// read returns an instance's record or errNotFound. With list-and-miss, every location must
// respond before the instance counts as missing.
func (p *Provider) read(ctx context.Context, id string) (*instance, error) {
	loc, name := p.splitID(id)
	if p.profile.NotFound != providers.NotFoundListAndMiss {
		return call(ctx, p, request{method: "instances.get", location: loc, name: name}, func() (*instance, error) {
			return p.poll(id, name)
		})
	}
	var found *instance
	for _, part := range locations() {
		all, err := p.listPart(ctx, part, id)
		if err != nil {
			return nil, err
		}
		for _, i := range all {
			if i.ID == id {
				found = i
			}
		}
	}
	if found == nil {
		return nil, errNotFound(name)
	}
	return found, nil
}

// poll advances an instance and returns a copy. The caller holds the lock.
func (p *Provider) poll(id, name string) (*instance, error) {
	if i, ok := p.instances[id]; ok {
		p.tick(i)
	}
	i, ok := p.instances[id]
	if !ok || !p.visible(i) {
		return nil, errNotFound(name)
	}
	out := *i
	return &out, nil
}

// listPart lists one location and counts as a poll of id.
func (p *Provider) listPart(ctx context.Context, loc, id string) ([]*instance, error) {
	return call(ctx, p, request{method: "instances.list", location: loc}, func() ([]*instance, error) {
		if i, ok := p.instances[id]; ok && i.loc == loc {
			p.tick(i)
		}
		return p.list(loc), nil
	})
}

// view converts a backend record to a providers.Instance.
func (p *Provider) view(i *instance) providers.Instance {
	out := i.Instance
	switch out.State {
	case providers.StateRunning:
		if out.IP == "" || !i.ipDiscovered {
			out.State, out.IP = providers.StateProvisioning, ""
		}
	case providers.StateProvisioning:
		// Without a native provisioning state, only the marker distinguishes new from stopped.
		if p.profile.ProvisioningState != providers.ProvisioningNative && !i.neverStarted {
			out.State = providers.StateStopped
		}
	case providers.StateStopped, providers.StateTerminated:
	default:
		out.State, out.Reason = providers.StateStopped, "unknown state "+string(i.State)
	}
	return out
}

// Inventory lists every location. Depending on the profile, an unreachable one fails the call or
// is reported in Omitted. The call always fails if all are unreachable.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	return operate(ctx, p, target{op: providers.OpList}, p.inventory)
}

func (p *Provider) inventory(ctx context.Context) (providers.Inventory, error) {
	out := providers.Inventory{Instances: []providers.Instance{}}
	for _, loc := range locations() {
		err := p.addToInventory(ctx, loc, &out)
		switch {
		case err == nil:
		case p.profile.ListPartial == providers.ListFailWhole || ctx.Err() != nil || !hasCode(err, codeUnreachable):
			return providers.Inventory{}, err
		default:
			out.Omitted = append(out.Omitted, loc)
			if len(out.Omitted) == len(locations()) {
				return providers.Inventory{}, err
			}
			p.logOmitted(ctx, loc)
		}
	}
	return out, nil
}

// addToInventory appends the installation's instances and leftovers in loc.
func (p *Provider) addToInventory(ctx context.Context, loc string, out *providers.Inventory) error {
	all, err := p.listPart(ctx, loc, "")
	if err != nil {
		return err
	}
	volumes, err := call(ctx, p, request{method: "volumes.list", location: loc}, func() ([]*volume, error) {
		return p.orphanVolumes(loc), nil
	})
	if err != nil {
		return err
	}
	for _, i := range all {
		if i.failed == nil && i.Installation == p.installation {
			out.Instances = append(out.Instances, p.view(i))
		}
	}
	for _, v := range volumes {
		if v.Installation == p.installation {
			out.Leftovers = append(out.Leftovers, v.Leftover)
		}
	}
	return nil
}

func (p *Provider) logOmitted(ctx context.Context, loc string) {
	if p.profile.Logging != providers.LoggingNone {
		providers.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "fake list omitted a location",
			slog.String("provider", p.name), slog.String("location", loc))
	}
}
