// Package settingsfile applies the edits of a worker's settings file, and reports those that it cannot apply.
package settingsfile

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// Start is the settings with which a process has started.
type Start struct {
	Sources config.Sources
	// Fixed has the settings that apply only at a start, and Live those that apply while running. They differ after a
	// crash, and after a start with the last good settings.
	Fixed, Live config.Version
	// Failed is set after a start with the last good settings.
	Failed config.FailedStart
}

// Deps are the dependencies of a Follower.
type Deps struct {
	Life *lifecycle.Process
	// Apply puts all the settings in force that apply while running, or none. It is nil if no role has any.
	Apply   func(config.Config) error
	Metrics prometheus.Registerer
}

// Follower is the settings file, as an entry of followed.Files.
type Follower struct {
	*reload.Value[config.Version]
	start   Start
	deps    Deps
	gauges  Gauges
	applied config.Version // only for apply, whose calls do not overlap
}

// New returns a Follower of start.Sources.File.
func New(ctx context.Context, start Start, deps Deps) *Follower {
	f := &Follower{start: start, deps: deps, gauges: NewGauges(deps.Metrics), applied: start.Live}
	f.Value = reload.Resume(reload.Source[config.Version]{
		Name:  config.SettingsName,
		Paths: []string{start.Sources.File},
		Read: func() (reload.Texts, error) {
			text, err := start.Sources.ReadFile()
			return reload.Texts{text}, err
		},
		Parse: func(texts reload.Texts) (config.Version, error) { return f.apply(ctx, texts[0]) },
		Retry: true, // an edit may name a file or a token that is about to be written
		Keep: func(applied config.Version) reload.Texts {
			return config.LastGood{Started: start.Fixed.Text, Applied: applied.Text}.Texts()
		},
	}, reload.Texts{start.Live.Text}, start.Live)
	if start.Failed.Settings != nil {
		// An earlier start has already failed on this text. The follower must report that at once, because a short
		// run can end before the file has been unchanged for reload.Quiet.
		f.AssumeComplete(reload.Texts{start.Failed.Settings})
	}
	if !bytes.Equal(start.Live.Text, start.Fixed.Text) {
		f.report(ctx, start.Live) // for the supervisor and the metrics
	}
	return f
}

func (f *Follower) apply(ctx context.Context, text []byte) (config.Version, error) {
	if err := f.start.Sources.CheckNotEmptied(text, f.applied.Text); err != nil {
		return config.Version{}, err
	}
	next, err := f.start.Sources.Parse(text)
	if err == nil && f.deps.Apply != nil {
		err = f.deps.Apply(next.Config)
	}
	if err != nil {
		return next, errors.New(next.Locate(err))
	}
	f.report(ctx, next)
	f.applied = next
	return next, nil
}

// report says what has become of the edits between f.applied and next.
func (f *Follower) report(ctx context.Context, next config.Version) {
	life := f.deps.Life
	life.Tell(supervision.Message{Kind: supervision.Edited, Settings: next.Text})
	life.RefreshStatus() // the edit may have undone one that was waiting
	waiting := f.awaitRestart(next)
	f.gauges.needsRestart.Set(float64(len(waiting)))

	edited := next.Changed(f.applied)
	live := slices.DeleteFunc(slices.Clone(edited), func(key string) bool { return !config.IsLive(key) })
	if len(live) > 0 && f.deps.Apply != nil {
		f.confirm(ctx, live)
	}
	for _, warning := range next.Warnings {
		if !slices.Contains(f.applied.Warnings, warning) {
			life.Notify(ctx, slog.LevelWarn, warning)
		}
	}
	if ignored := next.Overridden(f.applied); len(ignored) > 0 {
		life.NotifyProblem(ctx, slog.LevelWarn, "these edits have no effect: "+strings.Join(ignored, ", "))
	}
	if slices.ContainsFunc(waiting, func(key string) bool { return slices.Contains(edited, key) }) {
		text := "these edits need a restart: " + strings.Join(waiting, ", ")
		if life.CanRestart() {
			text += `; run "egressfleet restart"`
		}
		life.NotifyProblem(ctx, slog.LevelWarn, text)
	}
}

// confirm says that the edits of keys are in force.
func (f *Follower) confirm(ctx context.Context, keys []string) {
	f.deps.Life.Notify(ctx, slog.LevelInfo, "applied the edited settings: "+strings.Join(keys, ", "))
}

// awaitRestart returns the keys that v has changed, and that apply only at a start.
func (f *Follower) awaitRestart(v config.Version) []string {
	return slices.DeleteFunc(v.Changed(f.start.Fixed), config.IsLive)
}

// Announce implements followed.Announcer.
func (f *Follower) Announce(ctx context.Context, err error) {
	if err == nil {
		f.gauges.invalid.Set(0)
		f.deps.Life.NotifyProblem(ctx, slog.LevelInfo, "the settings are valid again")
		return
	}
	f.gauges.invalid.Set(1)
	f.deps.Life.NotifyProblem(ctx, slog.LevelError,
		"cannot apply the edited settings, so the previous ones stay: "+err.Error())
}

// Problems implements problems.Source.
func (f *Follower) Problems() []v1.FleetProblem {
	found := followed.ProblemsOf(f.State())
	applied := f.Current()
	// A restart would fail while the file is invalid. status.MayHide knows that.
	if waiting := f.awaitRestart(applied); len(waiting) > 0 && len(found) == 0 {
		found = append(found, f.restartProblem(applied, waiting))
	}
	if overridden := applied.Overridden(f.start.Fixed); len(overridden) > 0 {
		found = append(found, status.Overridden(overridden))
	}
	return found
}

// restartProblem describes the keys of applied that are waiting for a restart.
func (f *Follower) restartProblem(applied config.Version, waiting []string) v1.FleetProblem {
	fix := "Restart the worker."
	if f.deps.Life.CanRestart() {
		fix = `Run "egressfleet restart". It drops no connection, and needs every file to be valid.`
	}
	if f.hasFailedToStart(applied) {
		return status.StartFailed(waiting, f.start.Failed.Reason, fix)
	}
	return status.NeedsRestart(waiting, fix)
}

// hasFailedToStart reports whether v has the same settings as the failed start, among those that apply only at a start.
func (f *Follower) hasFailedToStart(v config.Version) bool {
	if f.start.Failed.Settings == nil {
		return false
	}
	failed, err := f.start.Sources.Parse(f.start.Failed.Settings)
	return err == nil && len(slices.DeleteFunc(v.Changed(failed), config.IsLive)) == 0
}
