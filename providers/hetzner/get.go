package hetzner

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

var errGone = providerkit.WithClass(providers.ErrNotFound, errors.New("the server does not exist"))

// Get implements providers.Provider.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	inst, err := p.get(ctx, id)
	if err != nil {
		return nil, p.fail(ctx, cloudapi.FailedOp(err), id, err)
	}
	inst.ID = id
	p.reporter.Success(ctx, providers.OpGet, id, slog.String("state", string(inst.State)))
	return &inst, nil
}

func (p *Provider) get(ctx context.Context, id string) (inst providers.Instance, _ error) {
	number, _, err := cloudapi.ParseNumberedID(idPattern, id)
	if err != nil {
		return inst, err
	}
	server, err := p.listedAsBooting(ctx, number)
	if err == nil && server == nil {
		server, err = p.read(ctx, number)
	}
	if err != nil {
		return inst, err
	}
	if p.ambiguous(server) {
		return p.disambiguate(ctx, server)
	}
	return p.instance(server), nil
}

func (p *Provider) disambiguate(ctx context.Context, server *hcloud.Server) (providers.Instance, error) {
	inst := p.instance(server)
	pending, err := p.bootState(ctx, server)
	if err != nil || pending {
		inst.State = providers.StateProvisioning
		return inst, err
	}
	// The first start may have completed since the server was read.
	if server, err = p.read(ctx, server.ID); err != nil {
		return inst, err
	}
	inst = p.instance(server)
	if server.Status == hcloud.ServerStatusOff {
		inst.State = providers.StateStopped
	}
	return inst, nil
}

// read requests one server. If it is missing, the error is errGone or a cloudapi.BootError.
func (p *Provider) read(ctx context.Context, number int64) (*hcloud.Server, error) {
	server, _, err := p.client.Server.GetByID(ctx, number)
	switch {
	case err != nil:
		return nil, err
	case server != nil && server.ID != number:
		return nil, errNotTheAPI
	}
	p.booting.Track(p.now(), number, server != nil && p.isBooting(server))
	if server != nil {
		return server, nil
	}
	if _, ok := p.deleted.Get(p.now(), number); ok {
		return nil, errGone
	}
	return nil, p.explainAbsence(ctx, number)
}

// explainAbsence looks for a failed create that removed the server. Its request also confirms that
// not_found was about the server, since an unknown route has the same code.
func (p *Provider) explainAbsence(ctx context.Context, number int64) error {
	failed, err := p.failedActions(ctx, number, commandCreate)
	if err != nil {
		return err
	}
	if len(failed) > 0 && p.now().Sub(failed[0].Finished) < cloudapi.FailureTTL {
		return p.bootFailed(number, failed[0])
	}
	return errGone
}

// failedActions returns a server's failed actions with that command, the newest first. It searches the project's
// latest failures, because a server's own actions cannot be listed once it is gone. It reads only one page of
// them, so it misses an older failure.
func (p *Provider) failedActions(ctx context.Context, number int64, command string) ([]*hcloud.Action, error) {
	failed, response, err := p.client.Server.Action.List(ctx, hcloud.ActionListOpts{
		ListOpts: hcloud.ListOpts{PerPage: pageSize},
		Status:   []hcloud.ActionStatus{hcloud.ActionStatusError}, Sort: []string{"id:desc"},
	})
	if err := checkPage(response, err); err != nil {
		return nil, err
	}
	isServer := func(r *hcloud.ActionResource) bool {
		return r.Type == hcloud.ActionResourceTypeServer && r.ID == number
	}
	return slices.DeleteFunc(failed, func(action *hcloud.Action) bool {
		return action.Command != command || !slices.ContainsFunc(action.Resources, isServer)
	}), nil
}
