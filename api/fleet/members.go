package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/banlist"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Members is the part of the client that manages the members of Pools. It is a type of
// its own to stay out of the public client.
type Members struct{ c *Client }

// MembersOf returns the member operations of c.
func MembersOf(c *Client) Members { return Members{c} }

// Find returns a proxy, or the zero Proxy if it has no open workflow.
func (m Members) Find(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	info, err := m.c.openRun(ctx, proxy.WorkflowID(namespace, name))
	switch {
	case errors.Is(err, ErrNotFound):
		return v1.Proxy{}, nil
	case err != nil:
		return v1.Proxy{}, err
	default:
		return m.c.reader.Proxy(info)
	}
}

// StartMember creates p as a member of its Pool and returns its UID. It is idempotent, and never
// reuses the name of a closed workflow, so a late attempt cannot revive a deleted member. It
// returns "" if the name is taken.
func (m Members) StartMember(ctx context.Context, p v1.Proxy) (uid string, err error) {
	meta := p.Metadata
	run, err := m.c.temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
		ID: proxy.WorkflowID(meta.Namespace, meta.Name), TaskQueue: m.c.taskQueue,
		WorkflowIDConflictPolicy:                 enums.WORKFLOW_ID_CONFLICT_POLICY_FAIL,
		WorkflowIDReusePolicy:                    enums.WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE,
		WorkflowExecutionErrorWhenAlreadyStarted: true,
		StaticSummary:                            fmt.Sprintf("member of pool %s on %s", meta.Pool, p.Spec.Provider),
		Memo:                                     map[string]any{proxy.MemoProxy: initialMemo(p)},
	}, proxy.WorkflowType, proxy.Input{Spec: p.Spec, Labels: meta.Labels, Pool: meta.Pool})
	if err == nil {
		return run.GetRunID(), nil
	}
	if !temporalerr.HasType[*serviceerror.WorkflowExecutionAlreadyStarted](err) {
		return "", temporalerr.Translate(err)
	}
	existing, err := m.Find(ctx, meta.Namespace, meta.Name)
	if existing.Metadata.Pool != meta.Pool {
		return "", err
	}
	return existing.Metadata.UID, nil
}

// ApplyMember sets the spec and labels of the proxy with p's UID. It never creates one.
func (m Members) ApplyMember(ctx context.Context, p v1.Proxy) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	_, err := m.c.send(ctx, updateOptions(proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name), "", proxy.UpdateApply,
		proxy.ApplyInput{Precondition: proxy.Precondition{IfUID: p.Metadata.UID}, Spec: p.Spec, Labels: p.Metadata.Labels}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// DeleteMember signals a delete to the proxy with meta's UID. A missing proxy is not an error.
func (m Members) DeleteMember(ctx context.Context, meta v1.Metadata, d v1.Deletion, force bool) error {
	return m.c.signal(ctx, v1.Proxy{Metadata: meta}, proxy.SignalDelete, proxy.DeleteInput{
		Precondition: proxy.Precondition{IfUID: meta.UID}, Reason: d.Reason, SkipCleanup: d.SkipCleanup, Force: force,
	})
}

// RetireMember is like DeleteMember, but lets gateways extend the drain.
func (m Members) RetireMember(ctx context.Context, meta v1.Metadata, reason string) error {
	return m.c.signal(ctx, v1.Proxy{Metadata: meta}, proxy.SignalDelete, proxy.DeleteInput{
		Precondition: proxy.Precondition{IfUID: meta.UID}, Reason: reason, Extendable: true,
	})
}

// TerminateMember closes a member's workflow without a worker, and so without deleting an instance.
func (m Members) TerminateMember(ctx context.Context, meta v1.Metadata, reason string) error {
	err := m.c.temporal.TerminateWorkflow(ctx, proxy.WorkflowID(meta.Namespace, meta.Name), "", reason)
	if temporalerr.HasType[*serviceerror.NotFound](err) {
		return nil
	}
	return temporalerr.Translate(err)
}

// ProxiesSince is like Follow, but shares any refresh that started at t or later.
func (m Members) ProxiesSince(ctx context.Context, t time.Time) ([]*v1.Proxy, error) {
	listing, err := m.c.cache.FollowSince(ctx, t)
	return listing.Proxies, err
}

// RenewPools requests continue-as-new of every Pool. It goes on after an error.
func (m Members) RenewPools(ctx context.Context) error {
	pools, err := m.c.ListPools(ctx, "")
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(releaseConcurrency)
	for _, p := range pools {
		group.Go(func() error { return m.c.signalPool(ctx, p.Metadata.Namespace, p.Metadata.Name, pool.SignalRenew) })
	}
	return group.Wait()
}

// BansByExit returns the Unix expiry times of the bans, by egress IP and domain. Some may have passed.
func (m Members) BansByExit(ctx context.Context) (map[string]map[string]int64, error) {
	bans, err := m.c.Bans(ctx, 0)
	if err != nil {
		return nil, err
	}
	byExit := map[string]map[string]int64{}
	for domain, byKey := range bans.Bans {
		for key, until := range byKey {
			if !banlist.IsExit(key) {
				continue
			}
			if byExit[key] == nil {
				byExit[key] = map[string]int64{}
			}
			byExit[key][domain] = until
		}
	}
	return byExit, nil
}
