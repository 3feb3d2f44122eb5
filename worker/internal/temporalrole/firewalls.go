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
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/worker/internal/firewall"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func (r *Role) firewallCheck() firewall.Check {
	started := time.Now()
	return firewall.Check{
		Keeper: r.Upkeep.firewalls, Providers: r.Providers, Proxies: r.fleet.Shared,
		Connect: new(probe.Prober).Connect,
		WorkerHosts: func(ctx context.Context) ([]string, error) {
			queue, err := r.Temporal.Client.DescribeTaskQueue(ctx, proxy.TaskQueue, enums.TASK_QUEUE_TYPE_ACTIVITY)
			return pollingHosts(queue.GetPollers(), time.Since(started)), err
		},
	}
}

// pollerLifetime is longer than a long poll. Temporal lists a poller for five minutes after its last.
const pollerLifetime = 90 * time.Second

// handOverTime is how long after its start a worker may still find its predecessor among the active pollers. A rolling
// restart stops the old worker only once the new one is ready.
const handOverTime = 2 * pollerLifetime

// pollingHosts returns the sorted hosts of the pollers that are still active. The SDK's identity is
// pid@host@queue. Ages are relative to the newest poll, so that only Temporal's clock matters.
//
// It returns none while this worker's uptime is short, because a restarted Pod or container has another host name.
func pollingHosts(pollers []*taskqueue.PollerInfo, uptime time.Duration) (hosts []string) {
	if uptime < handOverTime {
		return nil
	}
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

// fightPollInterval is how often the worker asks its own Keeper whether it has opponents.
const fightPollInterval = 2 * time.Second

// announceFights runs the provider check when a fight over a firewall begins or ends. Its result is what every API's
// status shows, and the next scheduled check may be minutes away.
func (r *Role) announceFights(ctx context.Context) {
	isFighting := func() bool { return len(r.Upkeep.firewalls.Opponents()) > 0 }
	runOnChange(ctx, isFighting, func() error {
		return r.fleet.RunSweep(ctx, schedules.ProviderCheck(), providercheck.Input{}, new(providercheck.Result))
	})
}

// runOnChange calls run after each change of state, which starts as false. It repeats a run that fails, as one does
// while another worker's is in progress.
func runOnChange(ctx context.Context, state func() bool, run func() error) {
	announced := false
	timing.Every(ctx, fightPollInterval, func() {
		current := state()
		if current == announced {
			return
		}
		if err := run(); err == nil {
			announced = current
		}
	})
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
