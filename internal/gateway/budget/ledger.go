package budget

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// Options configures a Ledger.
type Options struct {
	Writer string // the random ID of this process
	// InTemporal says that Temporal has a record too, so the usage is unknown until Complete has been called or
	// the file of gateway.stateDir has been read.
	InTemporal bool
	// InFile says that there is a gateway.stateDir, so without Temporal the usage is unknown until a File has
	// looked there.
	InFile  bool
	Logger  *slog.Logger          // optional
	Metrics prometheus.Registerer // optional
	Now     func() time.Time      // optional
	// Alert, if set, shows the user an event that leaves no trace in the status.
	Alert func(text string)
}

// Ledger holds the budgets and their usage. It is safe for concurrent use.
type Ledger struct {
	opts Options
	// latest is nil without budgets. It is all that requests and sockets read.
	latest atomic.Pointer[review]

	mu         sync.Mutex
	budgets    []Budget
	hadBudgets bool // at any time
	counts     *counts
	today      usage.Day // as of the latest review
	known      bool
	changed    chan struct{} // closed and replaced when AwaitKnown must look again
	logged     map[identity]v1.BudgetState

	// These describe Temporal's record, which may also come through a peer.
	temporalRead      bool
	temporalHasCounts bool

	// Each problem has a cause, and after "; " the fix. It is empty while all is well.
	readProblem, saveProblem, temporalProblem string
	unmatched                                 map[usage.Subject]string

	renamed map[usage.Subject]usage.Subject // see SetUnmatched
}

// NewLedger returns a Ledger without budgets.
func NewLedger(opts Options) *Ledger {
	opts.Writer = cmp.Or(opts.Writer, rand.Text())
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Alert == nil {
		opts.Alert = func(string) {}
	}
	l := &Ledger{opts: opts, counts: newCounts(), known: !opts.InTemporal && !opts.InFile, changed: make(chan struct{})}
	if opts.Metrics != nil {
		opts.Metrics.MustRegister(collector{l})
	}
	return l
}

// update makes a change that may alter the state of a budget.
func (l *Ledger) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.review()
	close(l.changed)
	l.changed = make(chan struct{})
}

// SetBudgets replaces the budgets. What they have used is kept.
func (l *Ledger) SetBudgets(budgets []Budget) {
	l.update(func() {
		l.budgets = slices.Clone(budgets)
		l.hadBudgets = l.hadBudgets || len(budgets) > 0
	})
}

// Budgets returns the budgets in force. The caller must not change them.
func (l *Ledger) Budgets() []Budget {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.budgets
}

// HasBudgets reports whether any budget is set. It takes no lock that requests compete for.
func (l *Ledger) HasBudgets() bool { return l.latest.Load() != nil }

// Count adds bytes that have passed a socket to those of its provider and its token that have a budget. token is empty
// for the gateway's own connections.
func (l *Ledger) Count(provider, token string, bytes int) {
	r := l.current()
	if r == nil {
		return
	}
	if a := r.account(usage.Subject{Provider: provider}); a != nil {
		a.pending.Add(int64(bytes))
	}
	if a := r.account(usage.Subject{Token: token}); a != nil {
		a.pending.Add(int64(bytes))
	}
}

// Refusal returns why no more traffic may be carried for a subject, or nil. That is a budget that is spent, or
// whose usage is unknown. It is cheap, and its result can change at any time.
func (l *Ledger) Refusal(s usage.Subject) *proxyerr.Error {
	r := l.current()
	a := r.account(s)
	if a != nil && a.refusal == "" && a.pending.Load() >= a.left {
		a = l.replace(r).account(s)
	}
	if a == nil || a.refusal == "" {
		return nil
	}
	refusal := proxyerr.Refused(v1.RuleBudget, a.refusal)
	if a.unknown { // which may be over in seconds, and crawlers drop a URL for good after a 403
		refusal.Status = http.StatusServiceUnavailable
		refusal.Kind = "proxy_internal_error"
	}
	return refusal
}

// AwaitKnown returns once the usage is known, if there is a budget. It gives up when ctx is done, and does not wait
// for a record that has failed to load. Without the wait, a restart would refuse its first requests.
func (l *Ledger) AwaitKnown(ctx context.Context) {
	if r := l.latest.Load(); r == nil || r.known {
		return
	}
	for {
		l.mu.Lock()
		waits := len(l.budgets) > 0 && l.isLoading()
		changed := l.changed
		l.mu.Unlock()
		if !waits {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// isLoading reports whether the usage is unknown, but its source has not failed. It needs the lock.
func (l *Ledger) isLoading() bool {
	switch {
	case l.known:
		return false
	case l.opts.InTemporal && !l.temporalRead:
		return l.temporalProblem == ""
	default:
		return l.readProblem == ""
	}
}

// Record returns all counts, up to this moment. complete says that they include those of earlier processes.
func (l *Ledger) Record() (r usage.Record, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.review()
	return l.counts.record(), l.known
}

// Merge adds counts from elsewhere, and ignores invalid ones.
func (l *Ledger) Merge(r usage.Record) {
	l.update(func() { l.merge(r) })
}

// Complete is Merge for a record that includes the counts of earlier processes, which usually makes the usage known.
//
// Without Temporal, only the file can make it known. A peer that is new takes its own missing file for zero, and would
// pass that off as the content of a damaged one. For the same reason, an empty record does not replace a damaged file:
// Temporal's database is new after "egressfleet down".
func (l *Ledger) Complete(r usage.Record) {
	l.update(func() {
		l.merge(r)
		if !l.opts.InTemporal {
			return
		}
		l.temporalRead = true
		l.temporalHasCounts = l.temporalHasCounts || len(r) > 0
		l.known = l.known || l.temporalHasCounts || l.readProblem == ""
	})
}

// merge also ignores counts from the far future. A gateway without a file cannot remember that it has charged them, and
// would do so again at each start.
func (l *Ledger) merge(r usage.Record) {
	now := l.opts.Now()
	lastDay := usage.DayOf(now.AddDate(0, 0, keptDays))
	for _, c := range r {
		if isValid(c) && c.Day <= lastDay {
			l.counts.raise(c.Key, c.Bytes)
		}
	}
	l.counts.advance(now, l.opts.Writer)
}

// SetTemporalError notes why the record in Temporal cannot be read or written, for Report. nil clears it.
func (l *Ledger) SetTemporalError(err error) {
	l.update(func() { l.temporalProblem = temporalProblem(err) })
}

// SetUnmatched notes the subjects whose names match nothing, each with its problem, for Report. renamed has the
// subjects without a budget that count toward one of those. The caller must not change the maps afterwards.
func (l *Ledger) SetUnmatched(problems map[usage.Subject]string, renamed map[usage.Subject]usage.Subject) {
	l.update(func() {
		l.unmatched = problems
		l.renamed = renamed
	})
}

// Report returns the state of each budget, in the order of the setting.
func (l *Ledger) Report() []v1.Budget {
	if !l.HasBudgets() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.review()
}
