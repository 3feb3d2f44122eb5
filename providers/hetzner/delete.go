package hetzner

import (
	"context"
	"errors"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const commandDelete = "delete_server"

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
	exists := true
	if hcloud.IsError(err, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeLocked, hcloud.ErrorCodeConflict) {
		// An earlier or concurrent delete causes each of these.
		server, readErr := p.read(ctx, number)
		_, removed := errors.AsType[cloudapi.BootError](readErr)
		switch {
		case removed, errors.Is(readErr, errGone):
			exists = false
			err = nil
		case readErr == nil && server.Status == hcloud.ServerStatusDeleting:
			err = nil
		case readErr != nil:
			err = readErr
		}
	}
	if err != nil {
		return err
	}

	_, isRepeat := p.deleted.Get(p.now(), number)
	p.deleted.Put(p.now(), number, struct{}{}, cloudapi.FailureTTL)
	p.booting.Track(p.now(), number, false)
	// Only a server that has outlived a delete is worth another request from the budget.
	if isRepeat && exists {
		return p.checkEarlierDeletes(ctx, number)
	}
	return nil
}

// checkEarlierDeletes returns the error of the server's latest failed delete action, if it has one. The error is
// Transient whatever Hetzner's code, because a Permanent one would block a replacement even if the new request works.
func (p *Provider) checkEarlierDeletes(ctx context.Context, number int64) error {
	failed, err := p.failedActions(ctx, number, commandDelete)
	if err != nil || len(failed) == 0 {
		return err
	}
	latest := failed[0]
	return providerkit.Transientf("the last delete was accepted and then failed, and a new one has been sent: "+
		"action %s %d: %s (%s)", latest.Command, latest.ID, providerkit.Truncate(latest.ErrorMessage), latest.ErrorCode)
}
