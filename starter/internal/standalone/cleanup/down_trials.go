package cleanup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// deleteTrials deletes for Down what "doctor --create" has left. Its error wraps no cause, which
// could change the exit code.
func deleteTrials(ctx context.Context, opts DownOptions, out io.Writer) error {
	if !trial.AnyRecorded() {
		return nil
	}

	ts, err := trial.Open(opts.Types)
	if errors.Is(err, trial.ErrRunning) {
		return fmt.Errorf("%w; press Ctrl-C there, and it deletes the instance", err)
	}
	if err != nil {
		return err
	}
	defer ts.Close()

	printed := ""
	ts.Progress = func(text string) {
		if text != printed {
			printed = text
			_, _ = fmt.Fprintln(out, text)
		}
	}

	var errs []error
	for _, t := range ts.All() {
		_, _ = fmt.Fprintf(out, "looking for %s …\n", t)
		ts.RetryLimit = retryLimit(t.Entry.Name, opts.Forget)
		done, err := ts.Recover(ctx, t, opts.Settings.ProvidersFile)
		if err != nil && ctx.Err() == nil && slices.Contains(opts.Forget, t.Entry.Name) {
			done, err = "forgetting "+t.String()+"; delete it yourself", ts.Forget(t)
		}
		if err != nil {
			errs = append(errs, errors.New(err.Error()+"\nFix the cause and run down again, or delete the instance "+
				"yourself and add --forget "+t.Entry.Name))
			continue
		}
		_, _ = fmt.Fprintln(out, done)
	}
	return errors.Join(errs...)
}

// forgetForFleet verifies the names in --forget, and returns them without those that only a trial has.
func forgetForFleet(opts DownOptions) (names []string, _ error) {
	state := statedir.At(folder.StateDir)
	trials, _ := trial.Load(state) // deleteTrials reports the error
	for _, name := range opts.Forget {
		one := opts
		one.Forget = []string{name}
		c, err := folderCleaner(state, one, io.Discard)
		if err == nil {
			err = c.checkForget()
		}
		if err == nil {
			names = append(names, name)
		} else if !slices.ContainsFunc(trials, func(t *trial.Trial) bool { return t.Entry.Name == name }) {
			return nil, err
		}
	}
	return names, nil
}
