package balancer

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"
)

const (
	probesPerSecond = 1
	probeCooldown   = 30 * time.Second // per proxy
	probeTimeout    = 10 * time.Second
	maxQueuedProbes = 32 // the next health round covers a larger outage

	// awaitedProbeCooldown applies while a request waits for the proxy. The fleet ignores a request that closely follows
	// a probe, so one may not be enough.
	awaitedProbeCooldown = 5 * time.Second
)

type probeFunc = func(ctx context.Context, namespace, name string) error

// probeQueue requests health checks of suspect fleet proxies.
type probeQueue struct {
	probe probeFunc // may be nil
	log   *slog.Logger
	queue chan *Candidate
}

func newProbeQueue(probe probeFunc, log *slog.Logger) *probeQueue {
	return &probeQueue{probe: probe, log: log, queue: make(chan *Candidate, maxQueuedProbes)}
}

// add never blocks.
func (q *probeQueue) add(m *Candidate) {
	if !m.lastProbe.Within(probeCooldown) {
		q.addNow(m)
	}
}

// addNow is add without the cooldown.
func (q *probeQueue) addNow(m *Candidate) {
	if q.probe == nil || m.Resource == nil {
		return
	}
	select {
	case q.queue <- m:
		m.lastProbe.Touch()
	default:
	}
}

func (q *probeQueue) run(ctx context.Context) {
	for limiter := rate.NewLimiter(probesPerSecond, 1); limiter.Wait(ctx) == nil; {
		select {
		case <-ctx.Done():
		case m := <-q.queue:
			q.request(ctx, m)
		}
	}
}

func (q *probeQueue) request(ctx context.Context, m *Candidate) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := q.probe(ctx, m.Resource.Metadata.Namespace, m.Resource.Metadata.Name); err != nil {
		q.log.WarnContext(ctx, "cannot request a probe", slog.String("exit", m.Name), slog.String("error", err.Error()))
	}
}
