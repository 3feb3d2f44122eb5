package temporalrole

import (
	"context"
	"slices"
	"strings"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/taskqueue/v1"

	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/worker/internal/firewall"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func (r *Role) firewallCheck() firewall.Check {
	return firewall.Check{
		Keeper: r.Upkeep.firewalls, Providers: r.Providers, Proxies: r.fleet.Shared,
		Connect: new(probe.Prober).Connect,
		WorkerHosts: func(ctx context.Context) ([]string, error) {
			queue, err := r.Temporal.Client.DescribeTaskQueue(ctx, proxy.TaskQueue, enums.TASK_QUEUE_TYPE_ACTIVITY)
			return pollingHosts(queue.GetPollers()), err
		},
	}
}

// pollerLifetime is longer than a long poll. Temporal lists a poller for five minutes after its last.
const pollerLifetime = 90 * time.Second

// pollingHosts returns the sorted hosts of the pollers that are still active. The SDK's identity is
// pid@host@queue. Ages are relative to the newest poll, so that only Temporal's clock matters.
func pollingHosts(pollers []*taskqueue.PollerInfo) (hosts []string) {
	var newest time.Time
	for _, poller := range pollers {
		if at := poller.GetLastAccessTime().AsTime(); at.After(newest) {
			newest = at
		}
	}
	for _, poller := range pollers {
		parts := strings.Split(poller.GetIdentity(), "@")
		if len(parts) > 1 && newest.Sub(poller.GetLastAccessTime().AsTime()) < pollerLifetime {
			hosts = append(hosts, parts[1])
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// firewallAwareFleet replaces no unreachable proxy while its firewall may lack this machine's address.
// The breaker covers that only for a provider with at least two proxies.
type firewallAwareFleet struct {
	fleetadapter.Health
	behind func(provider string) bool
}

// Replace implements health.Fleet.
func (f firewallAwareFleet) Replace(ctx context.Context, failing health.Failing, reason, id string) (bool, error) {
	if failing.Reason == v1.ReasonUnreachable && f.behind(failing.Provider) {
		return false, nil
	}
	return f.Health.Replace(ctx, failing, reason, id)
}
