package hetzner

import (
	"context"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
)

func (p *Provider) isBooting(server *hcloud.Server) bool {
	return p.young(server) &&
		(server.Status == hcloud.ServerStatusInitializing || server.Status == hcloud.ServerStatusStarting)
}

// listedAsBooting returns the server if a recent listing shows it booting, and otherwise nil.
func (p *Provider) listedAsBooting(ctx context.Context, number int64) (*hcloud.Server, error) {
	return p.booting.Lookup(ctx, p.now, number, func() (map[int64]*hcloud.Server, error) {
		// An entry that is skipped between pages only costs a request.
		servers, err := allPages(func(opts hcloud.ListOpts) ([]*hcloud.Server, *hcloud.Response, error) {
			opts.LabelSelector = p.selector()
			return p.client.Server.List(ctx, hcloud.ServerListOpts{
				ListOpts: opts,
				Status:   []hcloud.ServerStatus{hcloud.ServerStatusInitializing, hcloud.ServerStatusStarting},
			})
		})
		listed := map[int64]*hcloud.Server{}
		for _, server := range servers {
			if p.isBooting(server) {
				listed[server.ID] = server
			}
		}
		return listed, err
	})
}
