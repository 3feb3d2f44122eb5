package budget

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const (
	// reviewInterval is how late a new period or a warning can be while there is traffic.
	reviewInterval = 100 * time.Millisecond
	warningPercent = 80
	resetLayout    = "2006-01-02 15:04 UTC"
)

// review is the state of all budgets at one moment. Only its pending counters change.
type review struct {
	at       time.Time
	known    bool
	accounts map[usage.Subject]*account
	renamed  map[usage.Subject]usage.Subject
}

// account is the state of the budgets of one subject.
type account struct {
	// pending is the bytes that have passed since the review. The next review takes over the counter itself, so that
	// a socket that still adds to this one loses nothing.
	pending *atomic.Int64
	left    int64 // of the tightest budget

	refusal   string // the details; empty while traffic may pass
	unknown   bool
	refusedTo time.Time // when the budget in refusal starts again
}

// account returns nil if s has no budget. r may be nil.
func (r *review) account(s usage.Subject) *account {
	if r == nil {
		return nil
	}
	if a := r.accounts[s]; a != nil {
		return a
	}
	if former, isRenamed := r.renamed[s]; isRenamed {
		return r.accounts[former]
	}
	return nil
}

// current returns a review that is no older than reviewInterval, or nil if there is no budget.
func (l *Ledger) current() *review {
	r := l.latest.Load()
	if r == nil || l.opts.Now().Sub(r.at).Abs() < reviewInterval {
		return r
	}
	return l.replace(r)
}

// replace returns a later review than outdated. Callers that arrive together share one.
func (l *Ledger) replace(outdated *review) *review {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest.Load() == outdated {
		l.review()
	}
	return l.latest.Load()
}

// review enters the pending bytes, and publishes and returns the state of each budget. It needs the lock.
func (l *Ledger) review() []v1.Budget {
	now := l.opts.Now()
	previous := l.latest.Load()
	if previous != nil {
		// Count asks for a current review first, so these bytes passed just after the previous one.
		for s, a := range previous.accounts {
			l.counts.add(usage.Key{Subject: s, Day: l.today, Writer: l.opts.Writer}, a.pending.Swap(0))
		}
	}
	if today := usage.DayOf(now); today != l.today {
		l.today = today
		l.counts.advance(now, l.opts.Writer)
	}
	if len(l.budgets) == 0 {
		l.latest.Store(nil)
		l.logged = nil
		return nil
	}

	next := &review{at: now, known: l.known, accounts: map[usage.Subject]*account{}, renamed: l.renamed}
	reports := make([]v1.Budget, len(l.budgets))
	for i, b := range l.budgets {
		reports[i] = l.report(b, now)
		a := next.accounts[b.Subject]
		if a == nil {
			a = &account{pending: new(atomic.Int64), left: math.MaxInt64}
			if previous != nil && previous.accounts[b.Subject] != nil {
				a.pending = previous.accounts[b.Subject].pending
			}
			next.accounts[b.Subject] = a
		}
		a.include(b, reports[i])
	}
	l.latest.Store(next)
	l.logChanges(reports)
	return reports
}

func (l *Ledger) report(b Budget, now time.Time) v1.Budget {
	start, end := b.period(now)
	report := v1.Budget{
		Provider: b.Provider, Token: b.Token, Per: string(b.Per), Bytes: b.Bytes, ResetsAt: end,
		UsedBytes: l.counts.usedSince(b.Subject, usage.DayOf(start)),
		Error:     cmp.Or(l.unmatched[b.Subject], l.saveProblem, l.temporalProblem, l.reopening(b, now)),
	}
	switch {
	case !l.known:
		report.State = v1.BudgetUnknown
		report.Loading = l.isLoading()
		report.Error = l.whyUnknown()
	case report.UsedBytes >= b.Bytes:
		report.State = v1.BudgetSpent
	case float64(report.UsedBytes)*100 >= float64(b.Bytes)*warningPercent:
		report.State = v1.BudgetWarning
	default:
		report.State = v1.BudgetOK
	}
	return report
}

// Faults returns a sentence for each budget that may not hold.
func (l *Ledger) Faults() (faults []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, report := range l.review() {
		if report.Error != "" && !report.StopsTraffic() {
			faults = append(faults, l.budgets[i].phrase()+" may not hold: "+report.Error)
		}
	}
	return faults
}

func (l *Ledger) whyUnknown() string {
	switch {
	case l.isLoading():
		return "the usage has not been loaded yet; wait a moment"
	case l.opts.InTemporal && !l.temporalRead: // removing a damaged file would not help
		return l.temporalProblem
	default:
		return l.readProblem
	}
}

// temporalProblem adds a fix to an error that has none.
func temporalProblem(err error) string {
	if err == nil {
		return ""
	}
	if _, fix := plaintext.SplitFix(err.Error()); fix != "" {
		return err.Error()
	}
	return fmt.Sprintf("the usage in Temporal cannot be read or saved: %v; check that Temporal runs", err)
}

// include applies one budget to a. Of two that are spent, the refusal names the one that lasts longer. It leaves out
// v1.Budget.Error, whose paths and addresses are not for clients.
func (a *account) include(b Budget, report v1.Budget) {
	a.left = min(a.left, b.Bytes-report.UsedBytes)
	switch {
	case report.State == v1.BudgetUnknown:
		a.unknown = true
		a.refusal = "the usage of " + b.phrase() + " is unknown; egressfleet status and the gateway's log say why"
	case report.State == v1.BudgetSpent && report.ResetsAt.After(a.refusedTo):
		a.refusal = spentText(b, report)
		a.refusedTo = report.ResetsAt
	}
}

func spentText(b Budget, report v1.Budget) string {
	return fmt.Sprintf("%s is spent until %s; wait, or raise it in gateway.budgets",
		b.phrase(), report.ResetsAt.Format(resetLayout))
}

// logChanges logs each budget whose state differs from the one that was logged last.
func (l *Ledger) logChanges(reports []v1.Budget) {
	if l.isLoading() {
		return
	}
	previous := l.logged
	l.logged = make(map[identity]v1.BudgetState, len(reports))
	for i, b := range l.budgets {
		report := reports[i]
		l.logged[b.identity()] = report.State
		if report.State == cmp.Or(previous[b.identity()], v1.BudgetOK) {
			continue
		}
		log := l.opts.Logger.With(slog.Int64("usedBytes", report.UsedBytes), slog.Time("resetsAt", report.ResetsAt))
		switch report.State {
		case v1.BudgetUnknown:
			text := "the usage of " + b.phrase() + " is unknown, so its traffic is refused"
			log.Error(text, slog.String("error", report.Error))
		case v1.BudgetSpent:
			log.Error(spentText(b, report))
		case v1.BudgetWarning:
			log.Warn(fmt.Sprintf("%d%% or more of %s is used", warningPercent, b.phrase()))
		case v1.BudgetOK:
			log.Info(b.phrase() + " has room again")
		}
	}
}
