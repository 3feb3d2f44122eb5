package gateway

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// tally is what is recorded of one request.
type tally struct {
	attempts       int
	result         proxyerr.Result
	errorKind      string
	sent, received atomic.Int64
	flushed        struct{ sent, received int64 } // the part that is in the statistics
}

// recorder enters requests in the metrics, the statistics and the access log.
type recorder struct {
	metrics   *metrics
	stats     *sitestats.Table
	accessLog *slog.Logger // nil if it is off
}

func newRecorder(opts Options, m *metrics, stats *sitestats.Table) *recorder {
	rec := &recorder{metrics: m, stats: stats}
	if opts.AccessLog {
		rec.accessLog = opts.Logger
	}
	return rec
}

// countResult counts the outcome of a request, where nil is success. Only the first outcome counts.
func (rec *recorder) countResult(r *request, e *proxyerr.Error) {
	if r.result != "" {
		return
	}
	r.result = proxyerr.ResultOK
	if e != nil {
		r.result = e.Result
		r.errorKind = e.Kind
	}
	rec.metrics.requests.WithLabelValues(string(r.protocol), string(r.result)).Inc()
	notSent := r.result == proxyerr.ResultLimited || r.result == proxyerr.ResultNoUpstream
	if notSent && r.site != nil {
		rec.addSample(r, nil, &sitestats.Sample{Outcome: sitestats.NotSent})
	}
}

// countAttempt counts r's latest attempt. latency is 0 if it is not known.
func (rec *recorder) countAttempt(r *request, outcome sitestats.Outcome, latency time.Duration) {
	rec.addSample(r, r.ticket.Exit(), &sitestats.Sample{Outcome: outcome, Latency: latency})
}

func (rec *recorder) countBytes(r *request, sent, received int64) {
	r.sent.Add(sent)
	r.received.Add(received)
	rec.metrics.countBytes(sent, received)
}

// flushBytes adds the bytes that r has moved since the last call to the statistics. Doing that for each write
// would make all transfers share a lock. Calls for a request must not overlap.
func (rec *recorder) flushBytes(r *request) {
	exit := r.ticket.Exit()
	sent := r.sent.Load() - r.flushed.sent
	received := r.received.Load() - r.flushed.received
	if exit == nil || sent+received == 0 {
		return
	}
	rec.addSample(r, exit, &sitestats.Sample{Sent: sent, Received: received})
	r.flushed.sent += sent
	r.flushed.received += received
}

// addSample adds s to the statistics as r's traffic through exit, which may be nil.
func (rec *recorder) addSample(r *request, exit *balancer.Candidate, s *sitestats.Sample) {
	s.Token = r.grant.Name
	s.Site = r.site.Current().Name
	if exit != nil {
		s.Exit.ID = exit.ExitID
	}
	if exit != nil && exit.Resource != nil {
		s.Exit.Proxy = exit.Name
		s.Exit.Provider = exit.Resource.Spec.Provider
	}
	rec.stats.Add(*s)
}

func (rec *recorder) finish(ctx context.Context, r *request) {
	rec.flushBytes(r)
	rec.countResult(r, proxyerr.ErrCanceled)
	if rec.accessLog != nil {
		rec.logAccess(ctx, r)
	}
}

// logAccess omits the path and the user name, which may hold secrets.
func (rec *recorder) logAccess(ctx context.Context, r *request) {
	attrs := []slog.Attr{
		slog.String("protocol", string(r.protocol)), slog.String("client", r.client.Addr.String()),
		slog.String("result", string(r.result)), slog.Int("attempts", r.attempts),
		slog.Int64("sent", r.sent.Load()), slog.Int64("received", r.received.Load()),
		slog.Duration("duration", time.Since(r.start)),
	}
	if r.grant != nil {
		attrs = append(attrs, slog.String("who", r.grant.Name))
	}
	if r.destination.Host != "" {
		attrs = append(attrs, slog.String("target", r.destination.String()))
	}
	if m := r.ticket.Exit(); m != nil {
		attrs = append(attrs, slog.String("exit", m.Name))
	}
	if r.errorKind != "" {
		attrs = append(attrs, slog.String("error", r.errorKind))
	}
	rec.accessLog.LogAttrs(ctx, slog.LevelInfo, "gateway request", attrs...)
}
