package scale

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	maxReplicas   = 50
	rotatingPools = 5 // the first ones
	// startingPools is how many Pools start at a time. SQLite has one connection, and with dozens of
	// Pools starting every call to Temporal waits seconds for it.
	startingPools = 3

	// drainTimeout shortens the rotation. The proxies outlive their instances, so later use still shows.
	drainTimeout, shortDrainTimeout = "5s", "1s"

	pollInterval = 500 * time.Millisecond
	waitTimeout  = 15 * time.Minute
)

func (fx *fixture) replicas() int { return min(maxReplicas, fx.Size/rotatingPools) }

func poolName(n int) string { return fmt.Sprintf("p%03d", n) }

func (fx *fixture) createPools(ctx context.Context) error {
	member := v1.ProxySpec{Provider: livefleet.CloudProvider, Port: fx.proxyPort, DrainTimeout: drainTimeout}
	member.CloudInit.Inline = "#cloud-config\n"
	if fx.Short {
		member.DrainTimeout = shortDrainTimeout
	}
	pools := fx.Size / fx.replicas()
	for n := range pools {
		p := v1.Pool{
			Metadata: v1.Metadata{Namespace: livefleet.Namespace, Name: poolName(n)},
			Spec:     v1.PoolSpec{Replicas: new(fx.replicas()), Template: v1.PoolTemplate{Spec: member}},
		}
		if _, _, err := fx.ApplyPool(ctx, p, fleet.Request{}); err != nil {
			return fmt.Errorf("applying %s: %w", poolName(n), err)
		}
		if oldest := n + 1 - startingPools; oldest >= 0 {
			if err := fx.awaitSettled(ctx, oldest, oldest+1); err != nil {
				return err
			}
		}
	}
	return fx.awaitSettled(ctx, 0, pools)
}

func (fx *fixture) rotatePools(ctx context.Context) error {
	for n := range rotatingPools {
		if _, err := fx.RotatePool(ctx, livefleet.Namespace, poolName(n), "bench", fleet.Request{}); err != nil {
			return err
		}
	}
	return fx.awaitSettled(ctx, 0, rotatingPools)
}

// awaitSettled waits until each Pool in [next, end) has exactly its replicas, all ready. It makes no
// Visibility call.
func (fx *fixture) awaitSettled(ctx context.Context, next, end int) error {
	return poll.Until(ctx, waitTimeout, pollInterval, func(ctx context.Context) error {
		for ; next < end; next++ {
			p, err := fx.GetPool(ctx, livefleet.Namespace, poolName(next))
			if err != nil {
				return err
			}
			s, want := p.Status, fx.replicas()
			if !p.Settled() || s.ReadyReplicas != want || s.Replicas+s.DeletingReplicas != want {
				return fmt.Errorf("%s has not settled: %+v", poolName(next), s)
			}
		}
		return nil
	})
}

// rotatingMembers returns the members of the rotating Pools, from an API's discovery.
func (fx *fixture) rotatingMembers(ctx context.Context) (members []v1.Endpoint, _ error) {
	api := fx.processes[len(fx.processes)-1]
	for n := range rotatingPools {
		list, _, err := discover(ctx, api, poolName(n), "")
		if err != nil {
			return nil, err
		}
		unprobed := slices.ContainsFunc(list.Proxies, func(e v1.Endpoint) bool { return e.Unprobed })
		if len(list.Proxies) != fx.replicas() || unprobed {
			return nil, fmt.Errorf("discovery does not list %d probed members of %s: %+v", fx.replicas(), poolName(n), list)
		}
		members = append(members, list.Proxies...)
	}
	return members, nil
}

// longestDrainDelay returns the longest time from the start of a drain to the last tunnel that a
// gateway opened through that proxy.
func (fx *fixture) longestDrainDelay(ctx context.Context, drained []v1.Endpoint) (longest time.Duration, _ error) {
	used := false
	for _, e := range drained {
		start, err := fx.drainStart(ctx, e)
		if err != nil {
			return 0, fmt.Errorf("reading the timeline of %s: %w", e.Name, err)
		}
		if last := fx.lastChosen[e.IP].Load(); last != 0 {
			used, longest = true, max(longest, time.Unix(0, last).Sub(start))
		}
	}
	if !used {
		return 0, errors.New("no gateway chose any of the drained proxies")
	}
	return longest, nil
}

// drainStart queries the workflow itself, because Timeline refuses one that has closed.
func (fx *fixture) drainStart(ctx context.Context, e v1.Endpoint) (time.Time, error) {
	result, err := fx.Temporal.QueryWorkflow(ctx, proxy.WorkflowID(e.Namespace, e.Name), "", proxy.QueryTimeline)
	if err != nil {
		return time.Time{}, err
	}
	var events []v1.Event
	if err := result.Get(&events); err != nil {
		return time.Time{}, err
	}
	i := slices.IndexFunc(events, func(e v1.Event) bool { return e.Reason == v1.ReasonDraining })
	if i < 0 {
		return time.Time{}, errors.New("the proxy did not drain")
	}
	return events[i].At, nil
}
