// Package settingsfile applies the edits of the settings file.
package settingsfile

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/status"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
)

// settingsPollInterval is the time between two reads of the settings file.
const settingsPollInterval = 500 * time.Millisecond

// Start is the settings with which a process starts.
type Start struct {
	Sources config.Sources
	Version config.Version
	Edited  []byte // see supervision.Start
}

// Target takes the settings that apply while running.
type Target interface {
	Initial() config.Version
	Apply(config.Config) error
	ReadFiles(config.Gateway) (siteCA, keys string)
	LoadedFiles() (siteCA, keys string, keysValid bool)
}

// Deps are the dependencies of Follow.
type Deps struct {
	Life     *lifecycle.Process
	Target   Target // nil without a gateway
	Problems *problems.List
	Metrics  prometheus.Registerer
}

// settingsFollower applies the edits of the settings file, and reports those that it cannot apply.
type settingsFollower struct {
	Deps
	opts    Start
	mu      sync.Mutex
	state   settingsState
	applied config.Version // its live settings are in force
	seen    settingsInput  // at the previous poll
	done    settingsInput  // as of the latest success
	failure string         // as reported last

	Gauges
}

// settingsInput is the content of the files from which live settings come.
type settingsInput struct{ text, siteCA, keys string }

func (f *settingsFollower) loadedInput(text []byte) settingsInput {
	input := settingsInput{text: string(text)}
	if f.Target != nil {
		input.siteCA, input.keys, _ = f.Target.LoadedFiles()
	}
	return input
}

// Follow applies the edits of the settings file from now on.
func Follow(ctx context.Context, start Start, deps Deps) {
	namesFiles := start.Version.Gateway.Intercept.SiteCA != "" || len(start.Version.Gateway.Identity.Keys) > 0
	if start.Sources.File == "" && !namesFiles {
		return
	}
	f := &settingsFollower{Deps: deps, opts: start, applied: start.Version, Gauges: NewGauges(deps.Metrics)}
	f.done = f.loadedInput(start.Version.Text)
	if deps.Target != nil {
		f.applied = deps.Target.Initial()
	}
	if !bytes.Equal(f.applied.Text, start.Version.Text) {
		f.apply(ctx, f.applied.Text) // for the supervisor and the metrics
	}
	deps.Problems.Add(problems.Func(f.problems))
	deps.Life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) {
		timing.Every(ctx, settingsPollInterval, func() { f.poll(ctx) })
	})
}

// settingsState is what has become of the edits of the settings file.
type settingsState struct {
	failure      string
	needsRestart []string
	overridden   []string
}

func (f *settingsFollower) problems() (found []v1.FleetProblem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fix := "Restart the worker."
	if f.Life.CanRestart() {
		fix = `Run "egressfleet restart". It drops no connection.`
	}
	if f.state.failure != "" {
		found = append(found, status.InvalidEdit("settings file", f.state.failure))
	} else if len(f.state.needsRestart) > 0 { // a restart would fail while the file is invalid
		found = append(found, status.NeedsRestart(f.state.needsRestart, fix))
	}
	if len(f.state.overridden) > 0 {
		found = append(found, status.Overridden(f.state.overridden))
	}
	return found
}

type Gauges struct{ invalid, needsRestart prometheus.Gauge }

func NewGauges(r prometheus.Registerer) Gauges {
	factory := promauto.With(r)
	return Gauges{
		invalid: factory.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_settings_reload_failed",
			Help: "1 while the settings file is invalid, and the previous settings remain in force.",
		}),
		needsRestart: factory.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_settings_restart_needed",
			Help: "Settings whose edits apply only after a restart.",
		}),
	}
}

// poll acts only on content that two reads in a row have found. A file that is rewritten in place is empty or cut
// short for a moment, and may then be valid but lack its site rules.
//
// An invalid edit is tried at each poll, because it may name a file that is about to be written.
func (f *settingsFollower) poll(ctx context.Context) {
	text, readErr := f.opts.Sources.ReadFile()
	input := settingsInput{text: string(text)}
	if f.Target != nil {
		input.siteCA, input.keys = f.Target.ReadFiles(f.applied.Gateway)
	}
	settled := input == f.seen
	f.seen = input
	switch {
	case !settled:
	case readErr != nil:
		f.reportFailure(ctx, readErr.Error())
	case input != f.done || f.failure != "":
		f.apply(ctx, text)
	}
}

func (f *settingsFollower) apply(ctx context.Context, text []byte) {
	next, err := f.opts.Sources.Parse(text)
	if err != nil && len(bytes.TrimSpace(text)) == 0 {
		f.reportFailure(ctx, f.opts.Sources.File+" is empty")
		return
	}
	if err != nil {
		f.reportFailure(ctx, next.Locate(err))
		return
	}
	var reloaded []string
	if f.Target != nil {
		err := f.Target.Apply(next.Config)
		if err != nil {
			f.reportFailure(ctx, next.Locate(err))
			return
		}
		siteCA, keys, keysValid := f.Target.LoadedFiles()
		reloaded = slices.DeleteFunc(next.Changed(f.applied), func(key string) bool { return !config.IsLive(key) })
		if len(reloaded) == 0 && siteCA != f.done.siteCA {
			reloaded = []string{"gateway.intercept.siteCA"}
		}
		if len(reloaded) == 0 && keys != f.done.keys && keysValid {
			reloaded = []string{"gateway.identity.keys"}
		}
	}
	f.Life.Tell(supervision.Message{Kind: supervision.Edited, Settings: text})
	f.reportSuccess(ctx, next, reloaded)
	f.applied = next
	f.done = f.loadedInput(text)
	f.failure = ""
}

func (f *settingsFollower) reportFailure(ctx context.Context, failure string) {
	f.invalid.Set(1)
	f.mu.Lock()
	f.state.failure = failure
	f.mu.Unlock()
	if failure != f.failure {
		f.failure = failure
		f.Life.Notify(ctx, slog.LevelError, "cannot apply the edited settings, so the previous ones stay: "+failure)
	}
}

func (f *settingsFollower) reportSuccess(ctx context.Context, next config.Version, reloaded []string) {
	f.invalid.Set(0)
	switch {
	case len(reloaded) > 0:
		f.Life.Notify(ctx, slog.LevelInfo, "applied the edited settings: "+strings.Join(reloaded, ", "))
	case f.failure != "":
		f.Life.Notify(ctx, slog.LevelInfo, "the settings are valid again")
	}
	if ignored := next.Overridden(f.applied); len(ignored) > 0 {
		f.Life.Notify(ctx, slog.LevelWarn, "these edits have no effect: "+strings.Join(ignored, ", "))
	}

	waiting := slices.DeleteFunc(next.Changed(f.opts.Version), config.IsLive)
	f.needsRestart.Set(float64(len(waiting)))
	state := settingsState{needsRestart: waiting, overridden: next.Overridden(f.opts.Version)}
	f.mu.Lock()
	f.state = state
	f.mu.Unlock()
	justEdited := next.Changed(f.applied)
	if slices.ContainsFunc(waiting, func(key string) bool { return slices.Contains(justEdited, key) }) {
		f.Life.Notify(ctx, slog.LevelWarn, "these edits need a restart: "+strings.Join(waiting, ", ")+f.restartHint())
	}
}

func (f *settingsFollower) restartHint() string {
	if f.Life.CanRestart() {
		return `; run "egressfleet restart"`
	}
	return ""
}
