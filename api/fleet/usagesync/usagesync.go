// Package usagesync keeps a gateway's usage of budgets in Temporal, where it outlives a gateway without a disk, and
// reaches gateways that are not each other's peers.
package usagesync

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

const (
	// syncInterval is the least time between two signals, each of which Temporal bills as an action.
	syncInterval = time.Minute
	// readInterval is how soon the counts of others arrive, and a lost record is noticed. Reads are not billed.
	readInterval = 15 * time.Second
	// pollInterval is how soon a new budget is loaded, and how soon a failed call is repeated.
	pollInterval = time.Second
	// patience is how long calls may fail before that is reported. They all fail while the process starts.
	patience = 15 * time.Second
	// lastCallTimeout bounds the delay of a shutdown.
	lastCallTimeout = 3 * time.Second
)

// Store is the record in Temporal. *fleet.Client implements it.
type Store interface {
	Usage(context.Context) (usage.Record, error)
	StoreUsage(context.Context, usage.Record) error
}

// Ledger is the record in the gateway. *budget.Ledger implements it.
type Ledger interface {
	HasBudgets() bool
	Record() (r usage.Record, complete bool)
	Complete(usage.Record)
	SetTemporalError(error)
}

type syncer struct {
	store  Store
	ledger Ledger
	log    *slog.Logger

	stored       usage.Record // what Temporal is known to have
	readAt       time.Time
	sentAt       time.Time
	failingSince time.Time
	reported     bool
}

// Run exchanges counts with Temporal until ctx is done, and then sends the last ones.
//
// It reads the record once even without budgets. Otherwise the usage of a budget that an edit adds would be unknown
// for a moment, and its open transfers would be cut.
func Run(ctx context.Context, store Store, ledger Ledger, log *slog.Logger) {
	s := &syncer{store: store, ledger: ledger, log: log}
	s.poll(ctx)
	timing.Every(ctx, pollInterval, func() { s.poll(ctx) })

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastCallTimeout)
	defer cancel()
	s.stored = nil // Temporal may have lost the record since the last read, and there will be no other
	if err := s.send(ctx); err != nil {
		log.Warn("cannot store the last usage of budgets in Temporal", slog.String("error", err.Error()))
	}
}

func (s *syncer) poll(ctx context.Context) {
	var readErr, sendErr error
	isOutdated := s.ledger.HasBudgets() && time.Since(s.readAt) >= readInterval
	if s.readAt.IsZero() || isOutdated {
		readErr = s.read(ctx)
	}
	// A record that cannot be decoded can still be added to, so a failed read does not stop the signal.
	if s.ledger.HasBudgets() && time.Since(s.sentAt) >= syncInterval {
		sendErr = s.send(ctx)
	}
	if ctx.Err() == nil {
		s.noteResult(cmp.Or(readErr, sendErr))
	}
}

// read replaces stored rather than adding to it. If Temporal has lost the record, send then restores it.
func (s *syncer) read(ctx context.Context) error {
	record, err := s.store.Usage(ctx)
	if err != nil {
		return err
	}
	s.ledger.Complete(record)
	s.stored = record
	s.readAt = time.Now()
	return nil
}

// send stores what Temporal lacks. That includes the counts of peers, one of which may have died since its last signal.
func (s *syncer) send(ctx context.Context) error {
	record, complete := s.ledger.Record()
	if !complete { // the next read would return this part, and it would pass for the whole
		return nil
	}
	news := usagelog.Kept(record, time.Now()).Beyond(s.stored)
	if len(news) == 0 {
		return nil
	}
	if err := s.store.StoreUsage(ctx, news); err != nil {
		return err
	}
	s.stored = usage.Merge(s.stored, news)
	s.sentAt = time.Now()
	return nil
}

func (s *syncer) noteResult(err error) {
	if err == nil {
		if s.reported {
			s.log.Info("the usage of budgets is stored in Temporal again")
		}
		s.ledger.SetTemporalError(nil)
		s.failingSince = time.Time{}
		s.reported = false
		return
	}
	if s.failingSince.IsZero() {
		s.failingSince = time.Now()
	}
	if time.Since(s.failingSince) < patience {
		return
	}
	s.ledger.SetTemporalError(err)
	if !s.reported && s.ledger.HasBudgets() {
		s.log.Warn("cannot read or store the usage of budgets in Temporal", slog.String("error", err.Error()))
		s.reported = true
	}
}
