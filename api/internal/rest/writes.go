package rest

import (
	"context"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// writeThrough is the Fleet that handlers and pages use. It ties each write to the token's
// label check, and records the result in the view before the write is acknowledged.
type writeThrough struct {
	Fleet

	view    *fleetview.View
	proxies *resource[v1.Proxy]
}

func (f writeThrough) Apply(
	ctx context.Context, p v1.Proxy, r fleet.Request,
) (applied v1.Proxy, created bool, err error) {
	key := objectKey{p.Metadata.Namespace, p.Metadata.Name}
	applied, err = f.proxies.guardLabels(ctx, key, r, true, func(r fleet.Request) (v1.Proxy, error) {
		applied, created, err = f.Fleet.Apply(ctx, p, r)
		return applied, err
	})
	if err == nil {
		f.view.RecordUpdate(ctx, applied)
	}
	return applied, created, err
}

func (f writeThrough) Retry(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	return f.update(ctx, objectKey{namespace, name}, r, func(r fleet.Request) (v1.Proxy, error) {
		return f.Fleet.Retry(ctx, namespace, name, reason, r)
	})
}

func (f writeThrough) Hold(ctx context.Context, namespace, name string, h v1.Hold, r fleet.Request) (v1.Proxy, error) {
	return f.update(ctx, objectKey{namespace, name}, r, func(r fleet.Request) (v1.Proxy, error) {
		return f.Fleet.Hold(ctx, namespace, name, h, r)
	})
}

func (f writeThrough) Resume(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	return f.update(ctx, objectKey{namespace, name}, r, func(r fleet.Request) (v1.Proxy, error) {
		return f.Fleet.Resume(ctx, namespace, name, reason, r)
	})
}

func (f writeThrough) update(
	ctx context.Context, key objectKey, r fleet.Request, write writeFunc[v1.Proxy],
) (v1.Proxy, error) {
	updateResult, err := f.proxies.guardLabels(ctx, key, r, false, write)
	if err == nil {
		f.view.RecordUpdate(ctx, updateResult)
	}
	return updateResult, err
}

// Delete and LeaveBehind rely on the handler's label check alone, because a conditional
// delete cannot be queued while no worker runs.
func (f writeThrough) Delete(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	updateResult, err := f.Fleet.Delete(ctx, namespace, name, reason, r)
	return f.recordDelete(ctx, updateResult, err)
}

func (f writeThrough) LeaveBehind(
	ctx context.Context, namespace, name, reason string, r fleet.Request,
) (v1.Proxy, error) {
	updateResult, err := f.Fleet.LeaveBehind(ctx, namespace, name, reason, r)
	return f.recordDelete(ctx, updateResult, err)
}

func (f writeThrough) recordDelete(ctx context.Context, updateResult v1.Proxy, err error) (v1.Proxy, error) {
	if err == nil {
		f.view.RecordDelete(ctx, updateResult)
	}
	return updateResult, err
}

func (f writeThrough) Replace(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	key := objectKey{namespace, name}
	updateResult, err := f.proxies.guardLabels(ctx, key, r, false, func(r fleet.Request) (v1.Proxy, error) {
		return f.Fleet.Replace(ctx, namespace, name, reason, r)
	})
	if err != nil {
		return updateResult, err
	}
	return f.view.RecordReplace(ctx, updateResult), nil
}
