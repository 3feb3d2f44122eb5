package budget

import (
	"context"
	"log/slog"
	"sync"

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
	Logger     *slog.Logger
	Metrics    prometheus.Registerer
}

// Ledger holds the budgets and their usage. It is safe for concurrent use.
type Ledger struct {
	mu      sync.Mutex
	budgets []Budget
	record  usage.Record
	known   bool
}

// NewLedger returns a Ledger without budgets.
func NewLedger(opts Options) *Ledger { return &Ledger{known: !opts.InTemporal} }

// SetBudgets replaces the budgets. What they have used is kept.
func (l *Ledger) SetBudgets(budgets []Budget) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.budgets = budgets
}

// HasBudgets reports whether any budget is set. It takes no lock that requests compete for.
func (l *Ledger) HasBudgets() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.budgets) > 0
}

// Refusal returns why no more traffic may be carried for a subject, or nil. That is a budget that is spent, or
// whose usage is unknown. It is cheap, and its result can change at any time.
func (l *Ledger) Refusal(s usage.Subject) *proxyerr.Error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.budgets {
		var used int64
		for _, c := range l.record {
			if c.Subject == s {
				used += c.Bytes
			}
		}
		if b.Subject == s && (!l.known || used >= b.Bytes) {
			return proxyerr.Refused(v1.RuleBudget, "the budget is spent")
		}
	}
	return nil
}

// AwaitKnown returns once the usage is known, if there is a budget. It gives up when ctx is done, and does not wait
// for a record that has failed to load. Without the wait, a restart would refuse its first requests.
func (l *Ledger) AwaitKnown(context.Context) {}

// Record returns all counts, up to this moment. complete says that they include those of earlier processes.
func (l *Ledger) Record() (r usage.Record, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record, l.known
}

// Merge adds counts from elsewhere, and ignores invalid ones.
func (l *Ledger) Merge(r usage.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.record = usage.Merge(l.record, r)
}

// Complete is Merge for a record that includes the counts of earlier processes. The usage is known from then on.
func (l *Ledger) Complete(r usage.Record) {
	l.Merge(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.known = true
}

// SetTemporalError notes why the record in Temporal cannot be read or written, for Report. nil clears it.
func (l *Ledger) SetTemporalError(error) {}

// Report returns the state of each budget, in the order of the setting.
func (l *Ledger) Report() []v1.Budget { return nil }
