package audit

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// trialInterval is how often the record of "doctor --create" is read.
const trialInterval = 5 * time.Second

// recordTrials records the test instances whose record was lost, so that DeleteTrials finds them.
func (a *Auditor) recordTrials(ctx context.Context, l inventory.Listing) {
	tests := slices.DeleteFunc(slices.Clone(l.Resources), func(r inventory.Resource) bool {
		return !trial.IsTest(r.Instance) || r.Deleting
	})
	if len(tests) == 0 {
		return
	}
	trials, err := trial.Open(a.Types)
	if errors.Is(err, trial.ErrRunning) {
		return
	}
	if err == nil {
		defer trials.Close()
		err = saveUnrecorded(trials, tests, a.Installation)
	}
	if err != nil && ctx.Err() == nil {
		a.Logf("warning: these instances are running%s, and cannot be deleted: %v\n%s",
			inventory.Billing(tests), err, table(tests))
	}
}

func saveUnrecorded(trials *trial.Trials, tests []inventory.Resource, installation string) error {
	for _, r := range tests {
		if slices.ContainsFunc(trials.All(), func(t *trial.Trial) bool { return t.UID == r.UID }) {
			continue
		}
		if err := trials.Save(trials.ForUID(r.UID, r.Provider, installation)); err != nil {
			return err
		}
	}
	return nil
}

// DeleteTrials deletes the instance of each "doctor --create" that is killed, until ctx is done. It may overlap the
// other methods.
func (a *Auditor) DeleteTrials(ctx context.Context, providersFile func() string) {
	recorded, _ := trial.Load(statedir.At(folder.StateDir)) // deleteTrials reports the error
	for _, t := range recorded {
		if t.Kept {
			a.Logf("warning: %s", t.KeptNotice())
		}
	}
	failing := false
	for {
		err := a.deleteTrials(ctx, providersFile(), failing)
		if err != nil && !failing && ctx.Err() == nil {
			a.Logf("warning: %v; trying again every minute", err)
		}
		failing = err != nil
		delay := trialInterval
		if failing {
			delay = maxRetryDelay
		}
		if err := sleep.For(ctx, delay); err != nil {
			return
		}
	}
}

func (a *Auditor) deleteTrials(ctx context.Context, providersFile string, isRetry bool) error {
	// Taking the lock without need could turn away the doctor that comes to delete a kept instance.
	recorded, err := trial.Load(statedir.At(folder.StateDir))
	if err != nil || !slices.ContainsFunc(recorded, func(t *trial.Trial) bool { return !t.Kept }) {
		return err
	}

	trials, err := trial.Open(a.Types)
	if errors.Is(err, trial.ErrRunning) { // that doctor deletes its own
		return nil
	}
	if err != nil {
		return err
	}
	defer trials.Close()

	var errs []error
	trials.RetryLimit = retry.BriefLimit
	for _, t := range trials.All() {
		if t.Kept {
			continue
		}
		if !isRetry {
			a.Logf(`looking for %s, which "doctor --create" may have left …`, t)
		}
		done, err := trials.Recover(ctx, t, providersFile)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		a.Logf("%s", done)
	}
	return errors.Join(errs...)
}
