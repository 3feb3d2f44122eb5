package worker

import (
	"bytes"
	"context"
	"crypto/x509"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// settingsPollInterval is the time between two reads of the settings file.
const settingsPollInterval = 500 * time.Millisecond

// gatewayFiles is what has been loaded for gateway.intercept.
type gatewayFiles struct {
	names     config.Intercept
	siteCA    []byte
	issuer    *ca.Issuer // follows its own files
	siteRoots *x509.CertPool
}

// readSiteCA returns nil for a file that cannot be read, which Intercept.Open then reports.
func readSiteCA(names config.Intercept) []byte {
	const maxBytes = 4 << 20
	if names.SiteCA == "" {
		return nil
	}
	text, _ := limitfile.Read(names.SiteCA, maxBytes)
	return text
}

// gatewaySettings keeps the CA unless that has changed, and with it the certificates that it has issued.
func (p *process) gatewaySettings(cfg config.Config) (gateway.Settings, error) {
	if err := p.checkBudgets(cfg.Gateway.Budgets); err != nil {
		return gateway.Settings{}, err
	}
	keys, err := p.identityKeys.reload(cfg.Gateway.Identity)
	if err != nil {
		return gateway.Settings{}, err
	}
	names := cfg.Gateway.Intercept
	siteCA := readSiteCA(names)
	if names != p.gatewayFiles.names || !bytes.Equal(siteCA, p.gatewayFiles.siteCA) {
		issuer, siteRoots, err := names.Open(p.log)
		if err != nil {
			return gateway.Settings{}, err
		}
		p.gatewayFiles = gatewayFiles{names: names, siteCA: siteCA, issuer: issuer, siteRoots: siteRoots}
		p.sources.update(func() { p.sources.issuer = issuer })
	}
	cfg.Roles = p.cfg.Roles // which share the memory until a restart
	return gateway.Settings{
		Sites:      cfg.Gateway.Sites,
		Limits:     gatewayLimits(cfg, currentHeapLimit(), descriptorLimit()),
		Agent:      cfg.Gateway.Identity.Agent,
		Identity:   p.useKeys(keys, cfg.Gateway),
		Budgets:    cfg.Gateway.Budgets,
		SharedRate: cfg.Gateway.SharedRate,
		CA:         p.gatewayFiles.issuer,
		SiteRoots:  p.gatewayFiles.siteRoots,

		SpareConnections: cfg.Gateway.SpareConnections,
	}, nil
}

// initialSettings returns the settings with which the gateway starts; see supervision.Start.Edited.
func (p *process) initialSettings() (gateway.Settings, error) {
	s := p.opts.Supervisor
	if s == nil || s.Start.Edited == nil {
		return p.gatewaySettings(p.cfg)
	}
	if text, err := p.opts.Sources.ReadFile(); err == nil {
		if settings, err := p.startWith(text); err == nil {
			return settings, nil
		}
	}
	return p.startWith(s.Start.Edited) // the follower reports what is wrong with the file
}

func (p *process) startWith(text []byte) (_ gateway.Settings, err error) {
	if p.initial, err = p.opts.Sources.Parse(text); err != nil {
		return gateway.Settings{}, err
	}
	return p.gatewaySettings(p.initial.Config)
}

// settingsFollower applies the edits of the settings file, and reports those that it cannot apply.
type settingsFollower struct {
	*process
	applied config.Version // its live settings are in force
	seen    settingsInput  // at the previous poll
	done    settingsInput  // as of the latest success
	failure string         // as reported last

	settingsMetrics
}

// settingsInput is the content of the files from which live settings come.
type settingsInput struct{ text, siteCA, keys string }

// loadedInput returns the input of the settings that are in force, which come from text.
func (p *process) loadedInput(text []byte) settingsInput {
	return settingsInput{text: string(text), siteCA: string(p.gatewayFiles.siteCA), keys: p.identityKeys.digest}
}

func (p *process) followSettings(ctx context.Context) error {
	namesFiles := p.cfg.Gateway.Intercept.SiteCA != "" || len(p.cfg.Gateway.Identity.Keys) > 0
	if p.opts.Sources.File == "" && !namesFiles {
		return nil
	}
	f := &settingsFollower{
		process:         p,
		applied:         p.initial,
		done:            p.loadedInput(p.opts.Version.Text),
		settingsMetrics: newSettingsMetrics(p.registry),
	}
	if !bytes.Equal(p.initial.Text, p.opts.Version.Text) {
		f.apply(ctx, p.initial.Text) // for the supervisor and the metrics
	}
	p.onStop(p.background(ctx, "settings", func(ctx context.Context) error {
		timing.Every(ctx, settingsPollInterval, func() { f.poll(ctx) })
		return nil
	}))
	return nil
}

type settingsMetrics struct{ invalid, needsRestart prometheus.Gauge }

func newSettingsMetrics(r prometheus.Registerer) settingsMetrics {
	factory := promauto.With(r)
	return settingsMetrics{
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
	if f.gateway.Load() != nil {
		input.siteCA = string(readSiteCA(f.applied.Gateway.Intercept))
		input.keys = keysDigest(f.applied.Gateway.Identity)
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
	if g := f.gateway.Load(); g != nil {
		settings, err := f.gatewaySettings(next.Config)
		if err != nil {
			f.reportFailure(ctx, next.Locate(err))
			return
		}
		g.Reconfigure(settings)
		reloaded = slices.DeleteFunc(next.Changed(f.applied), func(key string) bool { return !config.IsLive(key) })
		if len(reloaded) == 0 && string(f.gatewayFiles.siteCA) != f.done.siteCA {
			reloaded = []string{"gateway.intercept.siteCA"}
		}
		if len(reloaded) == 0 && f.identityKeys.digest != f.done.keys && f.identityKeys.failure == "" {
			reloaded = []string{"gateway.identity.keys"}
		}
	}
	f.tell(supervision.Message{Kind: supervision.Edited, Settings: text})
	f.reportSuccess(ctx, next, reloaded)
	f.applied = next
	f.done = f.loadedInput(text)
	f.failure = ""
}

func (f *settingsFollower) reportFailure(ctx context.Context, failure string) {
	f.invalid.Set(1)
	f.sources.update(func() { f.sources.settings.failure = failure })
	if failure != f.failure {
		f.failure = failure
		f.notify(ctx, slog.LevelError, "cannot apply the edited settings, so the previous ones stay: "+failure)
	}
}

func (f *settingsFollower) reportSuccess(ctx context.Context, next config.Version, reloaded []string) {
	f.invalid.Set(0)
	switch {
	case len(reloaded) > 0:
		f.notify(ctx, slog.LevelInfo, "applied the edited settings: "+strings.Join(reloaded, ", "))
	case f.failure != "":
		f.notify(ctx, slog.LevelInfo, "the settings are valid again")
	}
	if ignored := next.Overridden(f.applied); len(ignored) > 0 {
		f.notify(ctx, slog.LevelWarn, "these edits have no effect: "+strings.Join(ignored, ", "))
	}

	waiting := slices.DeleteFunc(next.Changed(f.opts.Version), config.IsLive)
	f.needsRestart.Set(float64(len(waiting)))
	state := settingsState{needsRestart: waiting, overridden: next.Overridden(f.opts.Version)}
	f.sources.update(func() { f.sources.settings = state })
	justEdited := next.Changed(f.applied)
	if slices.ContainsFunc(waiting, func(key string) bool { return slices.Contains(justEdited, key) }) {
		f.notify(ctx, slog.LevelWarn, "these edits need a restart: "+strings.Join(waiting, ", ")+f.restartHint())
	}
}

func (f *settingsFollower) restartHint() string {
	if f.canRestart() {
		return `; run "egressfleet restart"`
	}
	return ""
}
