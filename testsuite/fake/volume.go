package fake

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
)

// insertVolume creates the instance's volume or reuses one from an earlier attempt.
func (p *Provider) insertVolume(ctx context.Context, req providers.CreateRequest, key int) error {
	if p.profile.SecondaryResources == providers.SecondaryNone {
		return nil
	}
	r := request{method: "volumes.insert", location: locationOf(req), name: req.Name}
	_, err := call(ctx, p, r, func() (any, error) {
		path := r.location + "/" + req.Name
		if existing, ok := p.volumes[path]; ok {
			leftover := providers.Instance{UID: existing.UID, Installation: existing.Installation}
			if err := checkOwner(leftover, req); err != nil {
				return nil, err
			}
		}
		p.volumes[path] = &volume{loc: r.location, name: req.Name, key: key, Leftover: providers.Leftover{
			ID: p.id(r.location, req.Name, key), Kind: "volume",
			UID: req.UID, Installation: req.Installation, Owner: req.Owner, CreatedAt: p.now(),
		}}
		return nil, nil
	})
	return err
}

// removeVolume deletes the volume if it exists and belongs to owner.
func (p *Provider) removeVolume(ctx context.Context, loc, name string, owner providers.Holder) error {
	_, err := call(ctx, p, request{method: "volumes.delete", location: loc, name: name}, func() (any, error) {
		if v, ok := p.volumes[loc+"/"+name]; ok && v.UID == owner.UID && v.Installation == owner.Installation {
			delete(p.volumes, loc+"/"+name)
		}
		return nil, nil
	})
	return err
}
