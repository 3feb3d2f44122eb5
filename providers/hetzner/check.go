package hetzner

import (
	"context"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Check implements providers.Checker with one request. It cannot detect a read-only token or a
// sold-out type; Diagnose looks for those.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	const target = "project"
	opts := hcloud.ServerListOpts{ListOpts: p.listOpts()}
	opts.PerPage = 1
	_, response, err := p.client.Server.List(ctx, opts)
	if err := checkPage(response, err); err != nil {
		return []providers.TargetStatus{cloudapi.Unready(target, checkReason(err), err)}
	}
	status := providers.TargetStatus{Target: target, Ready: true, Reason: providers.ReasonReachable}
	status.Details = map[string]string{"servers": strconv.Itoa(response.Meta.Pagination.TotalEntries)}
	if budget := response.Meta.Ratelimit; budget.Limit > 0 {
		status.Details["requestsPerHour"] = strconv.Itoa(budget.Limit)
		status.Left = map[string]float64{cloudapi.LeftRequests: float64(budget.Remaining)}
	}
	return []providers.TargetStatus{status}
}

func checkReason(err error) string {
	code := codeOf(err)
	return cloudapi.CheckReason(err, code == hcloud.ErrorCodeUnauthorized, code == hcloud.ErrorCodeForbidden)
}
