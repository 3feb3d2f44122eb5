package supervisor

import (
	"context"
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/starter/internal/sockets"
)

// Replace moves the processes to next, without closing a port that stays. It takes the steps that can fail before those
// that cannot be undone, so after an error the old worker still serves. Otherwise the new one has taken over, and
// awaitReady waits until that is ready.
//
// Keep must be running, and calls must not overlap. say receives the progress.
func (s *Supervisor) Replace(
	ctx context.Context, next Config, say func(string),
) (awaitReady func(context.Context) error, err error) {
	// Only Replace changes these two, so it can read them outside the keeper's goroutine.
	old := s.worker.config
	oldSockets := s.worker.sockets

	set, err := sockets.Open(ctx, next.Worker.Sockets, oldSockets)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			set.CloseExcept(oldSockets)
		}
	}()
	if next.Ports.UI.Number != old.Ports.UI.Number {
		closeUnused, uiErr := next.serveWebUI(ctx)
		if uiErr != nil {
			return nil, uiErr
		}
		defer func() {
			if err == nil {
				closeUnused, s.closeWebUI = s.closeWebUI, closeUnused
			}
			closeUnused()
		}()
	}

	if err := s.switchTemporal(ctx, next, say); err != nil {
		return nil, err
	}
	var worker *workerProcess
	err = s.workerKeeper.Do(ctx, func() error {
		defer func() { worker = s.worker.current }()
		return s.worker.replace(ctx, next, set, say)
	})
	if err == nil {
		return func(ctx context.Context) error { return worker.await(ctx, worker.ready) }, nil
	}
	err = fmt.Errorf("the new worker: %w", err)
	if next.Temporal.Port != old.Temporal.Port {
		// The old worker needs the old port. A newer server may have changed the database, so that one stays.
		old.Temporal.Program = next.Temporal.Program
		err = errors.Join(err, s.switchTemporal(ctx, old, say))
	}
	return nil, err
}

// switchTemporal restarts Temporal only if its port or its program has changed.
func (s *Supervisor) switchTemporal(ctx context.Context, next Config, say func(string)) error {
	return s.temporalKeeper.Do(ctx, func() error {
		if !s.temporal.differsFrom(next.Temporal) {
			return nil
		}
		if next.Temporal.Port != s.temporal.server.Port {
			if err := next.Ports.Temporal.CheckFree(ctx); err != nil {
				return err
			}
		}
		say("restarting Temporal …")
		return s.temporal.replace(ctx, next.Temporal)
	})
}
