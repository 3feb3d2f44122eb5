package gateway

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// cutMargin is how long before a tunnel is cut its request stops waiting for a turn. The relay can then
// still close the tunnel behind the response, although the gateway looks only once a second.
const cutMargin = 4 * time.Second

var errAboutToBeCut = errors.New("the tunnel is about to be cut")

// tunnelGate implements relay.Gate, which applies a site's pauses and rate inside an open tunnel.
type tunnelGate struct {
	ctx     context.Context //nolint:containedctx // of the tunnel, whose relay has none
	gateway *Gateway
	request *request

	mu      sync.Mutex
	urgent  bool                    // the tunnel will be cut within cutMargin
	endWait context.CancelCauseFunc // nil unless a request is waiting
}

// Delay returns what remains of a pause.
func (t *tunnelGate) Delay() time.Duration {
	r, v := t.request, &t.request.visit
	switch {
	case r.aborted.Load():
		return 0
	case v.rule.Backoff == siterule.BackoffExit:
		return max(v.pacer.Paused(v.site, ""), v.pacer.Paused(v.site, r.exit.Load().ExitID))
	default:
		return v.pacer.Paused(v.site, "")
	}
}

// AwaitTurn waits for longer than Limits.SiteWait, because a 429 cannot be sent inside a tunnel. Giving up
// would only lose the request.
//
// Nor can the request move to another exit. If its tunnel is about to be cut, it therefore goes ahead of
// its turn, though not during a pause, and later requests make up for it.
func (t *tunnelGate) AwaitTurn(newRequest bool) bool {
	r, v := t.request, &t.request.visit
	if t.ctx.Err() != nil || v.pacer.PacesTunnels(v.limits()) && !t.waitOrBorrow() {
		return false
	}
	if newRequest {
		t.gateway.countAttempt(r, r.exit.Load(), sitestats.OK, 0)
	}
	return true
}

func (t *tunnelGate) waitOrBorrow() bool {
	v := &t.request.visit
	deadline := time.Now().Add(cmp.Or(t.gateway.opts.Limits.IdleTimeout, pacing.MaxPause))
	if err := t.wait(deadline); !errors.Is(err, errAboutToBeCut) {
		return err == nil
	}
	for pause := t.Delay(); pause > 0; pause = t.Delay() {
		if awaitRest(t.ctx, pause, deadline) != nil {
			return false
		}
	}
	v.pacer.Borrow(v.site, v.limits())
	return true
}

func (t *tunnelGate) wait(deadline time.Time) error {
	r, v := t.request, &t.request.visit
	ctx, cancel := context.WithCancelCause(t.ctx)
	defer cancel(nil)
	t.update(func() { t.endWait = cancel })
	defer t.update(func() { t.endWait = nil })
	err := v.pacer.AwaitInTunnel(ctx, v.site, v.limits(), r.pacingClient(), deadline)
	for err == nil {
		rest := v.claim(r.exit.Load())
		if rest == 0 {
			return nil
		}
		err = awaitRest(ctx, rest, deadline)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// setCutTime tells when the tunnel will be cut. The zero time is never.
func (t *tunnelGate) setCutTime(at time.Time) {
	t.update(func() { t.urgent = !at.IsZero() && time.Until(at) <= cutMargin })
}

// update applies a change, and then ends a wait that may not go on.
func (t *tunnelGate) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
	if t.urgent && t.endWait != nil {
		t.endWait(errAboutToBeCut)
	}
}
