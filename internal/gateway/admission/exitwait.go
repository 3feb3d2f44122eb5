package admission

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// This file holds a request while it has no exit. An error would come at once, and a crawler would use up the retries
// of its whole queue in seconds. A request that waits keeps one of the crawler's workers busy instead.

// exitPollInterval is how often a waiting request looks for an exit. Ejections, lists and bans announce no changes.
const exitPollInterval = time.Second

// exitWait is a request's wait for an exit. It can be interrupted by attempts, and by the fetch of a robots.txt.
type exitWait struct {
	since atomic.Pointer[time.Time]      // nil until the request first lacks an exit
	cause atomic.Pointer[proxyerr.Error] // nil while it has one
}

// extend notes that the request lacks an exit, and returns how much of a limit is left.
func (w *exitWait) extend(cause *proxyerr.Error, limit time.Duration) (left time.Duration) {
	w.cause.Store(cause)
	w.since.CompareAndSwap(nil, new(time.Now()))
	return limit - time.Since(*w.since.Load())
}

// shortage is a lack of exits that may end by itself.
type shortage struct {
	cause *proxyerr.Error // the client's error if the shortage outlasts limit
	limit time.Duration   // of the wait
}

// AwaitExit is the first step of Next alone: it returns once the selection has an upstream, and takes no turn. It is
// safe for concurrent use.
func (t *Ticket) AwaitExit(ctx context.Context, selection *balancer.Selection) error {
	_, err := t.awaitExit(ctx, selection)
	return err
}

// awaitExit fails unless the selection has an upstream that is worth an attempt. If there is none for a first attempt,
// it waits for the list of proxies if that is still loading. Then it waits out a shortage, and reports that.
func (t *Ticket) awaitExit(ctx context.Context, selection *balancer.Selection) (waited bool, _ error) {
	if err := t.checkRules(); err != nil { // a refused request must wake no Pool
		return false, err
	}
	availability, unavailable := selection.Available()
	if availability == balancer.Working {
		t.exitWait.cause.Store(nil)
		return false, nil
	}
	if selection.IsRetry() {
		if outage := selection.WatchOutage(); outage != nil {
			return false, outage
		}
		return false, unavailable
	}

	c := t.controller
	if err := c.awaitSources(ctx, selection); err != nil {
		return false, err
	}
	c.awaitNewPool(ctx, selection)

	awaitsPings := false
	for ctx.Err() == nil {
		lack, err := c.findShortage(selection)
		// Exits that have failed together answer their pings moments apart. Without this pause, the first would get all
		// requests that have waited, and keep their connections and new sticky ids.
		if lack.cause == nil && err == nil && awaitsPings {
			err = sleep.For(ctx, exitPollInterval)
		}
		if lack.cause == nil {
			t.exitWait.cause.Store(nil)
			return waited, err
		}

		left := t.exitWait.extend(lack.cause, lack.limit)
		// Clients with other exits may be queued behind a fetch of the gateway, so each client waits for itself.
		isShared := t.outlivesClient && lack.cause.ExitsDown
		if left <= 0 || isShared {
			return waited, lack.cause
		}
		waited = true
		awaitsPings = lack.cause.Fault == proxyerr.FaultUpstream
		c.awaitChange(ctx, min(left, exitPollInterval))
	}
	return waited, ctx.Err()
}

// AwaitRestart is for a request whose attempts have failed for want of a working exit. It returns nil once the request
// may start over, or cause if it has waited long enough.
func (t *Ticket) AwaitRestart(ctx context.Context, cause *proxyerr.Error) error {
	t.endTurn()
	left := t.exitWait.extend(cause, t.controller.limits().SiteWait)
	// The pause keeps a request from spinning on exits that seem to work, and fail it each time.
	if err := t.pauseBeforeRestart(ctx, max(min(left, exitPollInterval), 0)); err != nil {
		return err
	}
	if left <= exitPollInterval {
		return cause
	}
	return nil
}

// awaitChange returns when the view of the fleet changes, after a timeout, or when ctx is done.
func (c *Controller) awaitChange(ctx context.Context, timeout time.Duration) {
	if c.opts.Pools == nil {
		_ = sleep.For(ctx, timeout)
		return
	}
	c.opts.Pools.AwaitChange(ctx, timeout)
}

// findShortage returns the zero value if a selection has nothing to wait for: it has an upstream to try, or else the
// error says why it will get none. It wakes the Pools that could end a shortage.
func (c *Controller) findShortage(selection *balancer.Selection) (shortage, error) {
	availability, unavailable := selection.Available()
	if availability == balancer.Working {
		return shortage{}, nil
	}
	if refusal := c.selectionRefusal(selection, unavailable); refusal != nil {
		return shortage{}, refusal
	}

	isStarting := c.wakePools(selection, unavailable)
	cause := selection.WatchOutage()
	if cause == nil && availability == balancer.None {
		cause = c.explainAbsence(selection, unavailable)
	}

	limits := c.limits()
	switch {
	case cause != nil && isStarting:
		return shortage{cause.AsOutage(), max(limits.SiteWait, limits.WakeTimeout)}, nil
	case cause != nil:
		return shortage{cause.AsOutage(), limits.SiteWait}, nil
	case isStarting && availability == balancer.None:
		return shortage{errPoolStarting, limits.WakeTimeout}, nil
	default:
		return shortage{}, unavailable
	}
}

// explainAbsence returns the error for a selection whose proxies have failed or are being replaced, or else nil.
func (c *Controller) explainAbsence(selection *balancer.Selection, unavailable error) *proxyerr.Error {
	pools, _ := c.usablePools(selection)
	selection.WatchUnhealthy()
	for _, p := range selection.Absent() {
		if p.Metadata.Pool == "" || isUnderRepair(p, pools) {
			return proxyerr.NoUpstream(describeAbsent(p))
		}
	}

	if !errors.Is(unavailable, balancer.ErrNoMatch) {
		return nil
	}
	for _, p := range pools {
		if p.isRepairing() {
			return proxyerr.NoUpstream(describeEmpty(p.Pool))
		}
	}
	return nil
}

// isUnderRepair reports whether an absent member has failed or replaces another, in one of some Pools.
func isUnderRepair(member *v1.Proxy, pools []usablePool) bool {
	isUnhealthy := member.Status.Serving() && !member.Status.AwaitingProbe
	for _, p := range pools {
		if p.Metadata.Namespace == member.Metadata.Namespace && p.Metadata.Name == member.Metadata.Pool {
			return p.isRepairing() || (isUnhealthy && p.wantsMembers())
		}
	}
	return false
}

func (p usablePool) wantsMembers() bool {
	return p.Spec.Size() > 0 && p.Status.Phase != v1.PoolDeleting
}

// isRepairing reports whether p, if it has no usable member, has lost its members or fails to get any. That leaves out
// a Pool that is only starting or waking, to which WakeTimeout applies.
func (p usablePool) isRepairing() bool {
	if !p.wantsMembers() || p.Asleep() {
		return false
	}
	if p.Status.Phase != v1.PoolProgressing {
		return true
	}
	progress, _ := p.Status.Condition(v1.ConditionProgressing)
	return progress.Reason == v1.ReasonRollingOut || progress.Reason == v1.ReasonRotating
}

// statusAdvice stands in for a condition's message, which only tokens that may read the fleet are allowed to see.
const statusAdvice = `; retry, or see what "egressfleet status" advises`

func describeAbsent(p *v1.Proxy) string {
	state := string(p.Status.Phase)
	health, _ := p.Status.Condition(v1.ConditionHealthy)
	switch {
	case !p.Status.Serving():
	case p.Status.AwaitingProbe:
		state = "waiting for its first probe"
	case health.Reason != "":
		state = "unhealthy (" + health.Reason + ")"
	default:
		state = "unhealthy"
	}
	return fmt.Sprintf("no ready proxy: %s/%s is %s%s", p.Metadata.Namespace, p.Metadata.Name, state, statusAdvice)
}

func describeEmpty(p *v1.Pool) string {
	state := "has no usable member"
	stall, _ := p.Status.Condition(v1.ConditionStalled)
	if stall.Status == v1.ConditionTrue {
		state = "is Stalled (" + stall.Reason + ")"
	}
	return fmt.Sprintf("no ready proxy: the pool %s/%s %s%s", p.Metadata.Namespace, p.Metadata.Name, state, statusAdvice)
}
