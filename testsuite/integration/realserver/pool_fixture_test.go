package realserver

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/pool"
)

// closedPort is the port of a template whose instances never accept connections.
const closedPort = 666

// poolFixture runs one Pool, named like the fixture. There is no probe target, so members are
// ready once their port is open.
type poolFixture struct {
	*fixture
	spec        v1.PoolSpec
	portsClosed atomic.Bool
	fleet       *faultyFleet
	sweeper     *fleet.Client // if set, clearEnded uses it
	peak        atomic.Int64  // the most instances that have existed at once
}

// faultyFleet injects faults into the calls of a Pool's activities.
type faultyFleet struct {
	fleet.Members
	beforeApply func()
	listFails   atomic.Bool
	frozen      atomic.Pointer[[]*v1.Proxy] // the listing, while Visibility answers but indexes nothing
}

func (f *faultyFleet) ApplyMember(ctx context.Context, p v1.Proxy) error {
	f.beforeApply()
	return f.Members.ApplyMember(ctx, p)
}

func (f *faultyFleet) ProxiesSince(ctx context.Context, t time.Time) ([]*v1.Proxy, error) {
	if f.listFails.Load() {
		return nil, fleet.ErrUnavailable
	}
	if frozen := f.frozen.Load(); frozen != nil {
		return *frozen, nil
	}
	return f.Members.ProxiesSince(ctx, t)
}

func newPoolFixture(t *testing.T, replicas int) *poolFixture {
	t.Helper()
	return poolOn(newFixture(t, fastTiming()), replicas)
}

func poolOn(fx *fixture, replicas int) *poolFixture {
	p := &poolFixture{fixture: fx, spec: v1.PoolSpec{Replicas: &replicas, Template: v1.PoolTemplate{Spec: spec}}}
	p.spec.Template.Spec.DrainTimeout = "0s"
	p.fleet = &faultyFleet{Members: fleet.MembersOf(fx.Client), beforeApply: func() {}}
	fx.backend.After(providers.OpCreate, func(context.Context) error {
		for n, peak := int64(len(fx.backend.Instances())), p.peak.Load(); n > peak && !p.peak.CompareAndSwap(peak, n); {
			peak = p.peak.Load()
		}
		return nil
	})
	return p
}

// start starts a worker with the activities that Pools need.
func (p *poolFixture) start() (stop func()) {
	p.activities = append(p.activities,
		&members.Activities{Instances: p.instances(), Fleet: p.fleet},
		&healthact.Activities{
			Instances: p.instances(), Prober: &probe.Prober{Dial: p.dial},
			TargetOf: func(string) probe.Target { return probe.Target{} },
		})
	return p.startWorker()
}

func (p *poolFixture) dial(_ context.Context, _, address string) (net.Conn, error) {
	if p.portsClosed.Load() || strings.HasSuffix(address, ":"+strconv.Itoa(closedPort)) {
		return nil, errors.New("connection refused")
	}
	conn, peer := net.Pipe()
	return conn, peer.Close()
}

func (p *poolFixture) poolID() string { return pool.WorkflowID("default", p.name) }

func (p *poolFixture) document() v1.Pool {
	return v1.Pool{Metadata: v1.Metadata{Namespace: "default", Name: p.name}, Spec: p.spec}
}

// write repeats a request that timed out, as a client would.
func (p *poolFixture) write(request func(context.Context) (v1.Pool, error)) v1.Pool {
	p.t.Helper()
	updateResult, err := retry(p.t.Context(), func() (v1.Pool, error) { return request(p.t.Context()) })
	require.NoError(p.t, err)
	return updateResult
}

func (p *poolFixture) applyPool() v1.Pool {
	p.t.Helper()
	request := withID(fleet.Request{})
	return p.write(func(ctx context.Context) (v1.Pool, error) {
		updateResult, _, err := p.ApplyPool(ctx, p.document(), request)
		return updateResult, err
	})
}

func (p *poolFixture) rotate(requestID string) v1.Pool {
	p.t.Helper()
	return p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.RotatePool(ctx, "default", p.name, "test", fleet.Request{ID: requestID})
	})
}

func (p *poolFixture) awaitPool(condition func(v1.Pool) bool) v1.Pool {
	p.t.Helper()
	return p.awaitPoolWithin(waitFor, condition)
}

func (p *poolFixture) awaitPoolWithin(limit time.Duration, condition func(v1.Pool) bool) (got v1.Pool) {
	p.t.Helper()
	require.EventuallyWithT(p.t, func(c *assert.CollectT) {
		var err error
		got, err = p.GetPool(p.t.Context(), "default", p.name)
		require.NoError(c, err)
		require.True(c, condition(got), "%+v", got.Status)
	}, limit, tick)
	return got
}

func (p *poolFixture) awaitStalled(reason string) v1.Pool {
	p.t.Helper()
	return p.awaitPool(stalledOn(reason))
}

func stalledOn(reason string) func(v1.Pool) bool {
	return func(got v1.Pool) bool {
		c, _ := got.Status.Condition(v1.ConditionStalled)
		return c.Reason == reason
	}
}

// awaitComplete waits until the Pool has settled and its old members are gone.
func (p *poolFixture) awaitComplete() v1.Pool {
	p.t.Helper()
	return p.awaitPool(func(got v1.Pool) bool {
		c, _ := got.Status.Condition(v1.ConditionProgressing)
		return got.Settled() && c.Reason == v1.ReasonComplete && got.Status.DeletingReplicas == 0
	})
}

// members returns the proxies that own an instance, read with strong consistency.
func (p *poolFixture) members() (all []v1.Proxy) {
	for _, instance := range p.backend.Instances() {
		namespace, name, _ := v1.NamesOf(instance.Owner)
		if member, err := p.Get(p.t.Context(), namespace, name); err == nil {
			all = append(all, member)
		}
	}
	return all
}

func (p *poolFixture) creates() int { return p.backend.Calls(providers.OpCreate) }

func (p *poolFixture) deletePool() {
	p.t.Helper()
	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.DeletePool(ctx, "default", p.name, v1.Deletion{}, fleet.Request{Force: true})
	})
	p.awaitPoolGone()
}

// awaitPoolGone waits for the workflow to close, checks that no instance is left and replays it.
func (p *poolFixture) awaitPoolGone() {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), waitFor)
	defer cancel()
	require.NoError(p.t, p.WaitPoolGone(ctx, "default", p.name))
	require.Empty(p.t, p.backend.Instances())
	p.replay(p.poolID())
}
