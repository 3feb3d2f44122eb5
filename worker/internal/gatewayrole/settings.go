package gatewayrole

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/status"
	"github.com/egressfleet/egressfleet/worker/internal/heaplimit"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
	"github.com/egressfleet/egressfleet/worker/internal/settingsfile"
)

// liveSettings builds the settings that apply while running, and holds the files that they name.
type liveSettings struct {
	names   budgetNames
	log     *slog.Logger
	initial config.Version

	mu           sync.Mutex
	budgets      []budget.Budget // in force
	gatewayFiles gatewayFiles
	identityKeys identityKeys
}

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
func (p *liveSettings) gatewaySettings(cfg config.Config) (gateway.Settings, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.names.check(cfg.Gateway.Budgets, p.budgets); err != nil {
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
	}
	p.budgets = cfg.Gateway.Budgets
	cfg.Roles = p.names.cfg.Roles // which share the memory until a restart
	return gateway.Settings{
		Sites:      cfg.Gateway.Sites,
		Limits:     gatewayLimits(cfg, heaplimit.Current(), descriptorLimit()),
		Agent:      cfg.Gateway.Identity.Agent,
		Identity:   p.useKeys(keys, cfg.Gateway),
		Budgets:    cfg.Gateway.Budgets,
		SharedRate: cfg.Gateway.SharedRate,
		CA:         p.gatewayFiles.issuer,
		SiteRoots:  p.gatewayFiles.siteRoots,

		SpareConnections: cfg.Gateway.SpareConnections,
	}, nil
}

// first returns the settings with which the gateway starts; see supervision.Start.Edited.
func (p *liveSettings) first(start settingsfile.Start) (gateway.Settings, error) {
	p.initial = start.Version
	if start.Edited == nil {
		return p.gatewaySettings(p.names.cfg)
	}
	applied, _ := start.Sources.Parse(start.Edited) // startWith reports an error
	p.budgets = applied.Gateway.Budgets
	if text, err := start.Sources.ReadFile(); err == nil {
		if settings, err := p.startWith(start.Sources, text); err == nil {
			return settings, nil
		}
	}
	return p.startWith(start.Sources, start.Edited) // the follower reports what is wrong with the file
}

func (p *liveSettings) startWith(sources config.Sources, text []byte) (_ gateway.Settings, err error) {
	if p.initial, err = sources.Parse(text); err != nil {
		return gateway.Settings{}, err
	}
	return p.gatewaySettings(p.initial.Config)
}

// Initial implements settingsfile.Target.
func (p *liveSettings) Initial() config.Version { return p.initial }

// ReadFiles implements settingsfile.Target.
func (p *liveSettings) ReadFiles(cfg config.Gateway) (siteCA, keys string) {
	return string(readSiteCA(cfg.Intercept)), keysDigest(cfg.Identity)
}

// LoadedFiles implements settingsfile.Target.
func (p *liveSettings) LoadedFiles() (siteCA, keys string, keysValid bool) {
	return string(p.gatewayFiles.siteCA), p.identityKeys.digest, p.identityKeys.failure == ""
}

// Apply implements settingsfile.Target.
func (r *Role) Apply(cfg config.Config) error {
	settings, err := r.gatewaySettings(cfg)
	if err == nil {
		r.gateway.Reconfigure(settings)
	}
	return err
}

// Problems implements problems.Source.
func (p *liveSettings) Problems() (found []v1.FleetProblem) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.identityKeys.failure != "" {
		found = append(found, status.InvalidEdit("key for signed requests", p.identityKeys.failure))
	}
	if p.gatewayFiles.issuer != nil {
		found = append(found, problems.OfIssuer(p.gatewayFiles.issuer, time.Now())...)
	}
	return found
}
