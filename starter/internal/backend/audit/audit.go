package audit

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

const (
	// After a failure, the delay before the next comparison doubles from firstRetryDelay to maxRetryDelay.
	firstRetryDelay = 2 * time.Second
	maxRetryDelay   = time.Minute
	// Between comparisons, the proxies are listed every databasePoll, and less often in a large fleet. The time that a
	// listing takes would be a poor guide: it is longest while proxies are being created, which must not be missed.
	databasePoll  = 2 * time.Second
	pausePerProxy = 20 * time.Millisecond
	// maxInterval is how soon the instance of a terminated proxy is named. It also lets an instance of another copy be
	// noticed before it is old enough for orphan collection.
	maxInterval = 2 * time.Minute
	// compareTimeout bounds the calls to Temporal of one comparison.
	compareTimeout = 2 * time.Minute
)

// Database is the part of the fleet client that an Auditor uses.
type Database interface {
	OpenUIDs(ctx context.Context) (map[string]bool, error)
	Owner(ctx context.Context, owner, uid string) (ownership.State, error)
	List(ctx context.Context, namespace string) ([]v1.Proxy, error)
	GetPool(ctx context.Context, namespace, name string) (v1.Pool, error)
	Adopt(ctx context.Context, m adoption.Marks) error
	TerminateMember(ctx context.Context, meta v1.Metadata, reason string) error
	RunSweep(ctx context.Context, s schedules.Schedule, input, result any) error
}

// Options describes the run that an Auditor accompanies.
type Options struct {
	Types        providertype.Table
	Installation string
	// List lists every backend of the folder. quotes is as in inventory.Query.
	List func(ctx context.Context, quotes bool) inventory.Listing
	// Connect calls use with a connection to Temporal.
	Connect func(ctx context.Context, use func(Database) error) error
	// Interval returns the time between comparisons.
	Interval func() time.Duration
	Logf     func(format string, args ...any)

	// NewDatabase is true if nothing has been applied to the database yet.
	NewDatabase bool
	// Restored is true if the database comes from "egressfleet restore". EndRestore is called once every provider has
	// been brought in line with it.
	Restored   bool
	EndRestore func() error
	// SecondCopy is true if the previous run has left instances of another copy of the folder. RecordSecondCopy is
	// called with each change.
	SecondCopy       bool
	RecordSecondCopy func(bool) error
	// IsWithheld reports whether nothing may be taken back on a provider. It may be nil.
	IsWithheld func(provider string) bool
	// Changed receives when the providers file has changed. It may be nil.
	Changed <-chan struct{}
}

// Auditor makes the comparisons of one run. Its methods must not overlap, apart from Problems and Spared.
type Auditor struct {
	Options
	takenBack map[string]bool     // by provider
	named     map[[2]string]cause // the findings that were printed last, by provider and ID
	adoptable []string            // the UIDs of the last findings that the database has no record of
	failing   map[[2]string]bool  // by the name and location of a backend
	warned    string              // the problem that warn printed last
	seen      sightings
	hasWorker bool // Run has started
	settled   bool // the last comparison needs no retry
	problems  atomic.Pointer[[]v1.FleetProblem]
	spared    atomic.Pointer[[]string]
}

// New returns an Auditor.
func New(opts Options) *Auditor {
	return &Auditor{Options: opts, takenBack: map[string]bool{}, failing: map[[2]string]bool{}}
}

// Start makes the first comparison, which must precede the worker. It reports whether the database is sure to know
// every instance that could be adopted.
func (a *Auditor) Start(ctx context.Context, l inventory.Listing) (known bool) {
	_, err := a.audit(ctx, l)
	a.settled = err == nil && l.CurrentErr() == nil && !a.Restored
	hasAdoptable := len(a.adoptable) > 0
	return err == nil && !hasAdoptable
}

// Run repeats the comparison until ctx is done. It needs a worker.
func (a *Auditor) Run(ctx context.Context) {
	a.hasWorker = true
	retryDelay := firstRetryDelay
	for {
		delay := min(a.Interval(), maxInterval)
		switch {
		case !a.settled:
			delay = min(delay, retryDelay)
			retryDelay = min(2*retryDelay, maxRetryDelay)
		case len(a.named) > 0: // the user is probably dealing with them
			delay = min(delay, maxRetryDelay)
		default:
			retryDelay = firstRetryDelay
		}
		a.wait(ctx, delay)
		if ctx.Err() != nil {
			return
		}
		l := a.List(ctx, false)
		findings, err := a.audit(ctx, l)
		a.settled = err == nil && l.CurrentErr() == nil
		if a.settled && a.Restored {
			a.settled = a.finishRestore(ctx, findings)
		}
		if a.settled {
			a.warned = ""
		}
	}
}

// wait returns after the delay, or as soon as an adoptable instance has been adopted. Otherwise "status" would go on
// advising an adoption that is already done. wait polls only the database, because the providers have rate limits.
// It notes the proxies that it sees, for madeByAnother.
func (a *Auditor) wait(ctx context.Context, delay time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, delay)
	defer cancel()
	go func() {
		select {
		case <-a.Changed: // which may have stranded instances
			cancel()
		case <-ctx.Done():
		}
	}()
	pause := databasePoll
	for sleep.For(ctx, pause) == nil {
		var openUIDs map[string]bool
		_ = a.Connect(ctx, func(db Database) (err error) { // the next comparison reports a failure
			openUIDs, err = db.OpenUIDs(ctx)
			return err
		})
		pause = max(databasePoll, pausePerProxy*time.Duration(len(openUIDs)))
		a.seen.addProxies(openUIDs)
		if slices.ContainsFunc(a.adoptable, func(uid string) bool { return openUIDs[uid] }) {
			return
		}
	}
}

// audit compares l with the database, takes back what it may, and prints and returns the rest.
func (a *Auditor) audit(ctx context.Context, l inventory.Listing) (findings []finding, _ error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	a.adoptable = nil
	a.reportFailures(l)
	a.recordTrials(ctx, l)

	compareCtx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	err := a.Connect(compareCtx, func(db Database) (err error) {
		if findings, err = compare(compareCtx, db, l); err != nil {
			return err
		}
		if err = a.noteOutside(compareCtx, db, l, findings); err != nil {
			return err
		}
		findings, err = a.takeBack(compareCtx, db, l, findings)
		return err
	})
	if err != nil {
		a.spare(l, true)
		a.warn(ctx, "cannot compare the providers with the database", err)
		return nil, err
	}

	if len(findings) > 0 {
		findings = confirm(findings, a.List(ctx, true))
	}
	for _, f := range findings {
		if f.cause == unrecorded {
			a.adoptable = append(a.adoptable, f.UID)
		}
	}

	a.noteSecondCopy(l, findings)
	a.spare(l, a.SecondCopy)
	a.seen.add(l)
	a.report(l, findings)
	return findings, nil
}

// confirm drops the findings that a later listing shows to be gone, and gives the others its prices. A proxy may have
// deleted its instance, and closed, between the first listing and the lookup.
func confirm(findings []finding, later inventory.Listing) (confirmed []finding) {
	listed := map[[2]string]inventory.Resource{}
	for _, r := range later.Resources {
		listed[[2]string{r.Provider.Name, r.ID}] = r
	}
	for _, f := range findings {
		r, found := listed[[2]string{f.Provider.Name, f.ID}]
		switch {
		case found && !r.Deleting:
			f.Prices = r.Prices
			confirmed = append(confirmed, f)
		case !found && !later.Covers(f.Provider.Name):
			confirmed = append(confirmed, f)
		}
	}
	return confirmed
}

// finishRestore has the instances deleted that could not be taken back, and reports whether that is done.
func (a *Auditor) finishRestore(ctx context.Context, findings []finding) (done bool) {
	var err error
	if len(findings) > 0 && !a.SecondCopy { // a forced collection would not spare that copy's instances
		err = a.Connect(ctx, func(db Database) error { return a.collectOrphans(ctx, db) })
	}
	if err == nil {
		err = a.EndRestore()
	}
	if err != nil {
		a.warn(ctx, "cannot finish the restore", err)
		return false
	}
	a.Restored = false
	a.named = nil // any that are left need other advice
	a.problems.Store(nil)
	return true
}

// collectOrphans runs orphan collection without its limit and its minimum age. Both guard against a database that is
// wrong about its instances, and those that it should have are back by now.
func (a *Auditor) collectOrphans(ctx context.Context, db Database) error {
	sweep := schedules.OrphanGC()
	sweep.ID += "/restore" // so that it never conflicts with "gc run"
	var result gc.Result
	if err := db.RunSweep(ctx, sweep, gc.Input{Force: true, MinAge: time.Nanosecond}, &result); err != nil {
		return err
	}
	var errs []error
	for _, s := range result.Sweeps {
		if s.Deleted > 0 {
			a.Logf("deleted %s on provider %q that could not be taken back", explain.Plural(s.Deleted, "instance"), s.Provider)
		}
		if s.Fault != nil {
			errs = append(errs, errors.New(s.Provider+": "+s.Fault.Text))
		}
		if s.Deleted < s.Orphans {
			errs = append(errs, errors.New(s.Provider+": some instances could not be deleted"))
		}
	}
	return errors.Join(errs...)
}

// warn prints a problem once for as long as it lasts.
func (a *Auditor) warn(ctx context.Context, problem string, err error) {
	if ctx.Err() == nil && problem != a.warned {
		a.Logf("warning: %s; retrying: %v", problem, err)
	}
	a.warned = problem
}
