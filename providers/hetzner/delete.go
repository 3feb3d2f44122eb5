package hetzner

import (
	"context"
	"errors"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/internal/provider/cloudapi"
	"github.com/egressfleet/egressfleet/providers"
)

// Delete implements providers.Provider. Hetzner removes the server at once, and its disk and
// Primary IP soon after.
func (p *Provider) Delete(ctx context.Context, id string) error {
	number, _, err := cloudapi.ParseNumberedID(idPattern, id)
	if err == nil {
		err = p.delete(ctx, number)
	}
	if err != nil {
		return p.fail(ctx, providers.OpDelete, id, err)
	}
	p.reporter.Success(ctx, providers.OpDelete, id)
	return nil
}

func (p *Provider) delete(ctx context.Context, number int64) error {
	_, _, err := p.client.Server.DeleteWithResult(ctx, &hcloud.Server{ID: number})
	if hcloud.IsError(err, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeLocked, hcloud.ErrorCodeConflict) {
		// An earlier or concurrent delete causes each of these.
		server, readErr := p.read(ctx, number)
		_, removed := errors.AsType[cloudapi.BootError](readErr)
		switch {
		case removed, errors.Is(readErr, errGone), readErr == nil && server.Status == hcloud.ServerStatusDeleting:
			err = nil
		case readErr != nil:
			err = readErr
		}
	}
	if err == nil {
		p.deleted.Put(p.now(), number, struct{}{}, cloudapi.FailureTTL)
		p.booting.Track(p.now(), number, false)
	}
	return err
}
