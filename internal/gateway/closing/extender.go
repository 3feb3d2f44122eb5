package closing

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
)

const (
	// longResponse is the age from which a response extends a drain. A busy exit always has younger ones.
	longResponse = time.Second
	// extendAhead is how long before the end of a drain the gateway asks for more time. That leaves room for
	// retries. Gateways see each other's extensions, so several of them ask hardly more often than one.
	extendAhead = 30 * time.Second
	// askInterval separates two requests for one instance, whether the first has failed or has yet to show in the view.
	askInterval = 5 * time.Second
	askTimeout  = 15 * time.Second
)

// ExtenderOptions configures an Extender.
type ExtenderOptions struct {
	View     balancer.View
	Tunnels  *Tracker
	Requests *admission.Controller
	// Extend asks for a longer drain, as fleet.Client.ExtendDrain does. It is nil without Temporal.
	Extend func(ctx context.Context, member v1.Proxy) error
	Logger *slog.Logger
}

// Extender keeps a retired member of a Pool running while a response flows through it. It only asks. The member's
// workflow decides whether its drain may be extended, and ends it soon after the last request.
type Extender struct {
	opts         ExtenderOptions
	hasResponses atomic.Bool
	logFailure   rate.Sometimes
	askedAt      map[instance]time.Time // within the last askInterval; only Run uses it
}

// NewExtender returns an Extender. Call Run to start it.
func NewExtender(opts ExtenderOptions) *Extender {
	return &Extender{opts: opts, logFailure: rate.Sometimes{Interval: time.Minute}, askedAt: map[instance]time.Time{}}
}

// HasResponses reports whether a long response flows through some member, draining or not.
func (e *Extender) HasResponses() bool { return e.hasResponses.Load() }

// Run extends drains until ctx is done.
func (e *Extender) Run(ctx context.Context) {
	if e.opts.Extend == nil {
		return
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	timing.Every(ctx, time.Second, func() {
		inUse := e.membersInUse()
		e.hasResponses.Store(len(inUse) > 0)
		for _, member := range e.takeDue(inUse) {
			calls.Go(func() { e.ask(ctx, member) })
		}
	})
}

// membersInUse returns the instances of members through which a long response flows.
func (e *Extender) membersInUse() map[instance]bool {
	inUse := map[instance]bool{}
	exits := slices.Concat(e.opts.Tunnels.exitsOfBusyTunnels(), e.opts.Requests.ExitsWithResponses(longResponse))
	for _, exit := range exits {
		if exit.Attrs.Pool != "" {
			inUse[instanceOf(exit.Resource)] = true
		}
	}
	return inUse
}

// takeDue returns the members in use whose drain ends soon, and records that they are asked now.
//
// A stale view is used too. If only Visibility is down, the drain goes on and can still be extended.
func (e *Extender) takeDue(inUse map[instance]bool) (due []*v1.Proxy) {
	now := time.Now()
	maps.DeleteFunc(e.askedAt, func(_ instance, at time.Time) bool { return now.Sub(at) >= askInterval })
	state, ok := e.opts.View.Current()
	if !ok || len(inUse) == 0 {
		return nil
	}

	for _, p := range state.Proxies {
		isRetired := p.Status.Phase == v1.PhaseDeleting && p.Status.Draining()
		if !isRetired || p.Status.DrainUntil.Sub(now) > extendAhead {
			continue
		}
		key := instanceOf(p)
		if _, asked := e.askedAt[key]; inUse[key] && !asked {
			e.askedAt[key] = now
			due = append(due, p)
		}
	}
	return due
}

func (e *Extender) ask(ctx context.Context, member *v1.Proxy) {
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	err := e.opts.Extend(limited, *member)
	if err == nil || ctx.Err() != nil {
		return
	}
	e.logFailure.Do(func() {
		e.opts.Logger.LogAttrs(ctx, slog.LevelWarn, "cannot extend the drain of a proxy that carries a response; retrying",
			slog.String("proxy", member.Metadata.Namespace+"/"+member.Metadata.Name), slog.String("error", err.Error()))
	})
}
