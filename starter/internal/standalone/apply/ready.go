package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
)

// Readiness waits until a fleet can serve requests, so that ReadyLine may be printed.
//
// Temporal says only what to expect. Until a workflow's first round, its status is that of the previous start or of a
// backup, and the gateway learns of each change a little later. So an object is ready once it has settled, and the
// gateway has had an answer from each of its exits.
type Readiness struct {
	// Read returns the current state of an object, or the zero Entry if it has been deleted.
	Read func(context.Context, manifest.Entry) (manifest.Entry, error)
	// CheckExits asks the gateway. Its error says what is missing.
	CheckExits func(context.Context, supervision.Exits) error
	Logf       func(format string, args ...any)
	// IsDemo is for "egressfleet dev", which does not wait for a repair. It goes on without a stalled Pool, which
	// retries by itself, and fails if a proxy is stuck.
	IsDemo bool
}

// Await prints the progress of the objects until they are ready. A single proxy that is failing holds up no other exit.
func (r Readiness) Await(ctx context.Context, objects []manifest.Entry) error {
	hasExit := false
	rest := supervision.Exits{}
	for _, e := range objects {
		var s stage
		err := r.poll(ctx, func() (err error) {
			s, err = r.check(ctx, e)
			return err
		})
		if err != nil {
			return err
		}
		if s.isStuck && r.IsDemo {
			return fmt.Errorf("%s; fix the cause and start again", s.line)
		}
		r.Logf("%s", s.line)
		hasExit = hasExit || s.exits.Count > 0
		if s.isStuck {
			rest.Count = 1
		}
	}
	if hasExit || r.IsDemo {
		return nil
	}
	return r.poll(ctx, func() error { return r.CheckExits(ctx, rest) })
}

// poll prints each new error of try, until it succeeds.
func (r Readiness) poll(ctx context.Context, try func() error) error {
	printed := ""
	// The gateway's own timeouts apply to its exits, and may be longer than that of a call.
	return wait.Poll(ctx, func(context.Context) error {
		err := try()
		if err != nil && err.Error() != printed && ctx.Err() == nil {
			printed = err.Error()
			r.Logf("%s", printed)
		}
		return err
	})
}

// stage is how far an object has got.
type stage struct {
	line      string
	isPending bool
	isStuck   bool              // it is a proxy, and waiting for it is pointless
	exits     supervision.Exits // zero if there is nothing to confirm
}

// check returns an error while e must be waited for.
func (r Readiness) check(ctx context.Context, e manifest.Entry) (stage, error) {
	current, err := r.Read(ctx, e)
	s := stage{line: e.Name() + ": deleted"}
	switch {
	case err != nil:
		return s, fmt.Errorf("%s: waiting for Temporal", e.Name())
	case current.Pool != nil:
		s = r.poolStage(*current.Pool)
	case current.Proxy != nil:
		s = r.proxyStage(*current.Proxy)
	}
	if s.isPending {
		return s, errors.New(s.line)
	}
	if s.exits == (supervision.Exits{}) {
		return s, nil
	}
	if err := r.CheckExits(ctx, s.exits); err != nil {
		return s, fmt.Errorf("%s: %w", e.Name(), err)
	}
	return s, nil
}

func (r Readiness) poolStage(p v1.Pool) stage {
	s := stage{line: summary.PoolLine(p)}
	if r.IsDemo && summary.Stall(p) != "" {
		return s
	}
	s.isPending = !p.Settled()
	s.exits = supervision.Exits{Namespace: p.Metadata.Namespace, Pool: p.Metadata.Name, Count: p.Status.ReadyReplicas}
	return s
}

func (r Readiness) proxyStage(p v1.Proxy) stage {
	s := stage{line: statusLine(p)}
	_, isUsable := v1.EndpointOf(p)
	isFailing := !isUsable && len(explain.ProxyFaults(p, time.Now())) > 0 && !isRetryingCreate(p)
	switch {
	case isBackingOff(p), isFailing && !r.IsDemo:
		s.isStuck = true
	case !p.Status.Held:
		s.isPending = !p.Settled()
		s.exits = supervision.Exits{Namespace: p.Metadata.Namespace, Proxy: p.Metadata.Name, Count: 1}
	}
	return s
}

// isRetryingCreate reports whether the backend has accepted a create after one that failed. "status" still shows the
// failure, but the new instance is worth waiting for.
func isRetryingCreate(p v1.Proxy) bool {
	c, _ := p.Status.Condition(v1.ConditionProvisioned)
	f := p.Status.Failure
	return f != nil && f.Operation == v1.FailedCreate && c.Reason == v1.ReasonProvisioning
}

// isBackingOff reports whether p is blocked or in a long backoff. An attempt that is already due is worth waiting for.
func isBackingOff(p v1.Proxy) bool {
	c, _ := p.Status.Condition(v1.ConditionProvisioned)
	failed := p.Status.Phase == v1.PhaseBlocked || c.Reason == v1.ReasonPermanentError ||
		c.Reason == v1.ReasonQuotaExceeded
	return failed && time.Now().Before(p.Status.NextAttemptAt)
}

func statusLine(p v1.Proxy) string {
	line := p.Metadata.Namespace + "/" + p.Metadata.Name + ": " + string(p.Status.Phase)
	if reason := summary.Reason(p); reason != "" {
		line += " (" + reason + ")"
	}
	if addr := summary.Address(p); addr != "" {
		line += " at " + addr
	}
	if c, ok := summary.Cause(p.Status); ok && c.Status != v1.ConditionTrue &&
		c.Reason != v1.ReasonProvisioning && c.Message != "" {
		line += ": " + plaintext.CollapseSpace(c.Message)
	}
	return line
}

// Read is Current with a connection of its own, since a restart may move Temporal between two calls.
func Read(ctx context.Context, server temporal.Server, e manifest.Entry) (object manifest.Entry, _ error) {
	ctx, cancel := context.WithTimeout(ctx, wait.CallTimeout)
	defer cancel()
	err := server.WithFleet(ctx, func(client *fleet.Client) (err error) {
		object, _, err = Current(ctx, client, e)
		return err
	})
	return object, err
}
