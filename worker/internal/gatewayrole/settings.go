package gatewayrole

import (
	"crypto/x509"
	"log/slog"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/worker/internal/heaplimit"
)

// liveSettings is one version of the settings that apply while running, with the files that they name.
type liveSettings struct {
	cfg config.Config
	// hasInterceptingRun is set once a run has brought a CA of its own.
	hasInterceptingRun bool

	// Each is nil if its setting is not set.
	issuer    *ca.Issuer
	siteRoots *reload.Value[*x509.CertPool]
	keys      *reload.Value[[]botauth.Key]
}

// opener opens the files of liveSettings.
type opener struct {
	log     *slog.Logger
	atStart bool
	memory  reload.Memory
}

// next returns the version that follows s. It opens only the files that s does not name. So the CA keeps the
// certificates that it has issued, and a key that has gone missing holds up no other edit, such as a deny.
func (s liveSettings) next(cfg config.Config, o opener) (_ liveSettings, err error) {
	next := liveSettings{cfg: cfg, hasInterceptingRun: s.hasInterceptingRun}
	was, is := s.cfg.Gateway, cfg.Gateway

	if slices.Equal(is.Identity.Keys, was.Identity.Keys) {
		next.keys = s.keys
	} else if len(is.Identity.Keys) > 0 {
		next.keys, err = openFile(is.Identity.KeysSource(), o)
	}
	if err != nil {
		return s, err
	}

	if is.Intercept.SiteCA == was.Intercept.SiteCA {
		next.siteRoots = s.siteRoots
	} else if is.Intercept.SiteCA != "" {
		next.siteRoots, err = openFile(is.Intercept.SiteRootsSource(), o)
	}
	if err != nil {
		return s, err
	}

	switch {
	case is.Intercept.CA == was.Intercept.CA:
		next.issuer = s.issuer
	case !is.Intercept.Enabled():
	case o.atStart:
		next.issuer, err = ca.OpenAtStart(is.Intercept.CAFiles(), o.log, o.memory)
	default:
		next.issuer, err = ca.Open(is.Intercept.CAFiles(), o.log)
	}
	return next, err
}

func openFile[T any](source reload.Source[T], o opener) (*reload.Value[T], error) {
	source.Log = o.log
	return reload.Open(source, o.memory)
}

func (s liveSettings) files() (files []reload.File) {
	if s.issuer != nil {
		files = append(files, s.issuer)
	}
	if s.siteRoots != nil {
		files = append(files, s.siteRoots)
	}
	if s.keys != nil {
		files = append(files, s.keys)
	}
	return files
}

// fileContent is what the gateway has to be given again when its file changes. The CA follows its own files.
type fileContent struct {
	siteRoots *x509.CertPool
	keys      []botauth.Key
}

func (s liveSettings) content() (c fileContent) {
	if s.siteRoots != nil {
		c.siteRoots = s.siteRoots.Current()
	}
	if s.keys != nil {
		c.keys = s.keys.Current()
	}
	return c
}

// changed returns the settings whose files differ between c and old.
func (c fileContent) changed(old fileContent) (keys []string) {
	if !slices.EqualFunc(c.keys, old.keys, func(a, b botauth.Key) bool { return a.ID == b.ID }) {
		keys = append(keys, "gateway.identity.keys")
	}
	if c.siteRoots != old.siteRoots {
		keys = append(keys, "gateway.intercept.siteCA")
	}
	return keys
}

func (s liveSettings) forGateway(content fileContent) gateway.Settings {
	g := s.cfg.Gateway
	settings := gateway.Settings{
		Sites:            g.Sites,
		Limits:           gatewayLimits(s.cfg, s.hasInterceptingRun, heaplimit.Current(), descriptorLimit()),
		Agent:            g.Identity.Agent,
		UserAgent:        g.Identity.UserAgent,
		Budgets:          g.Budgets,
		SharedRate:       g.SharedRate && len(g.Peers) > 0,
		SpareConnections: g.SpareConnections,
		SparesAtList:     g.SparesAtList,
		CA:               s.issuer,
		SiteRoots:        content.siteRoots,
	}
	if g.Sites.Signs() && len(content.keys) > 0 {
		settings.Identity = &botauth.Identity{Origin: g.Identity.Directory, Keys: content.keys}
	}
	return settings
}

// expiry returns the problem of a CA that expires soon, or has expired.
func (s liveSettings) expiry(now time.Time) []v1.FleetProblem {
	if s.issuer == nil {
		return nil
	}
	notBefore, notAfter, isLoaded := s.issuer.Validity()
	if !isLoaded || !status.ExpiresSoon(notBefore, notAfter, now) {
		return nil
	}
	return []v1.FleetProblem{status.Expiring("gateway.intercept", "The CA for tls-intercept", notAfter, now,
		`Make a new one with "egressfleet ca create", let the clients trust it, and then name it in gateway.intercept.`)}
}
