package health

import (
	"context"

	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// checkPort completes the NoTarget report of a Pool member, which is ready only once its port
// accepts connections.
func (a *Activities) checkPort(ctx context.Context, proxy probe.Proxy, r Report) Report {
	if err := a.Prober.Connect(ctx, proxy.Address); err != nil {
		r.Reason = v1.ReasonUnreachable // still undecided: the worker may have no route
		r.Message = plaintext.Truncate("the port does not accept connections: "+err.Error(), payload.MaxMessage)
		return r
	}
	r.PortOpen = true

	// A response is not required, but once it is on record, later failures count; see healthrule.SpareUnreached.
	ping := a.Prober.Batch(ctx, []probe.Job{{Proxy: proxy, PingWithoutTarget: true}}, nil)[0].Verdict
	if ping.Passed() {
		r.Healthy = true
		r.Undecided = false
		r.Message = ping.Text
	}
	return r
}
