package worker

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/descriptors"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
	"github.com/egressfleet/egressfleet/internal/secrets"
)

// readUpstreams loads the optional list of proxies outside the fleet.
func (p *process) readUpstreams(context.Context) (err error) {
	cfg := p.cfg.Gateway
	options := proxylist.Options{Scheme: cfg.UpstreamsScheme, Format: cfg.UpstreamsFormat, Logger: p.fileLog()}
	switch {
	case cfg.UpstreamsFile != "":
		p.upstreams, err = proxylist.Open(cfg.UpstreamsFile, options) //nolint:contextcheck // reads a local file
	case cfg.UpstreamsURL != "":
		p.upstreams, err = proxylist.OpenURL(string(cfg.UpstreamsURL), cfg.UpstreamsRefresh, options)
	}
	if err != nil {
		return usageError{err}
	}
	return nil
}

// serveGateway starts the gateway. It accepts connections from beginServing on.
func (p *process) serveGateway(ctx context.Context) error {
	options, err := p.gatewayOptions() //nolint:contextcheck // handlers use the request context
	if err != nil {
		return usageError{err}
	}
	if dir := p.cfg.Gateway.StateDir; dir != "" {
		if err := statestore.Prepare(dir); err != nil {
			return usageError{fmt.Errorf("gateway.stateDir: %w", err)}
		}
	}
	l, err := p.listenGateway(ctx)
	if err != nil {
		return err
	}
	p.addresses.Gateway = l.Addr().String()
	g := gateway.New(options)
	p.gateway.Store(g)
	p.watchers = append(p.watchers, g.Busy)
	p.drains = append(p.drains, p.background(ctx, "gateway", func(ctx context.Context) error {
		err := g.Run(ctx, l)
		close(p.gatewayEnded)
		if p.replaced.Load() {
			// A replaced gateway ends before the worker does. Returning now would be reported as a failure.
			<-ctx.Done()
		}
		return err
	}))
	p.log.Info("the gateway is listening", slog.String("address", p.addresses.Gateway),
		slog.Int("maxConnections", options.Limits.MaxConnections), slog.Int("maxSessions", options.Limits.MaxSessions))
	return nil
}

func (p *process) gatewayOptions() (options gateway.Options, err error) {
	cfg := p.cfg.Gateway
	store := &secrets.Store{Dir: p.cfg.SecretsDir, Getenv: os.Getenv}
	options = gateway.Options{
		Bans: p.bans, List: p.upstreams, Tokens: p.tokens, ReadLogin: store.Login,
		Handler:             server.NewReportHandler(p.bans, p.serverOptions()),
		AllowPrivateTargets: cfg.AllowPrivateTargets, AccessLog: cfg.AccessLog, Logger: p.log, Metrics: p.registry,
		AlwaysChallenge: cfg.AlwaysChallenge, Descriptors: descriptors.Limit(descriptorLimit()),
	}
	options.Ledger = p.ledger
	options.Directory = botauth.NewWatch(p.log)
	options.Peers = p.peerGroup()
	options.Handler = options.Peers.Handler(options.Handler)
	if p.view != nil {
		options.View = p.view
		options.Pools = p.poolUse
		options.Probe = p.fleet.RequestProbe
	}
	if !p.target.IsZero() {
		options.HealthTarget = p.target.Address()
	}
	if options.Sources, err = gatewaySources(cfg.Sources, p.tokens); err != nil {
		return options, err
	}
	if options.Settings, err = p.initialSettings(); err != nil {
		return options, err
	}
	options.TLS, err = p.serverTLS(cfg.TLS, "gateway.tls")
	return options, err
}

// gatewaySources checks that each source names a usable token. An unknown name is not quoted,
// because it may be the token itself.
func gatewaySources(configured []config.Source, tokens *access.File) ([]gateway.Source, error) {
	sources := make([]gateway.Source, len(configured))
	for i, s := range configured {
		grant := tokens.Named(s.Token)
		if grant == nil {
			return nil, fmt.Errorf("gateway.sources: %s names no token in api.tokensFile; use the name of an entry there",
				s.Prefix)
		}
		if !grant.May(access.ScopeGateway) {
			return nil, fmt.Errorf("gateway.sources: token %q for %s lacks the scope %q; add it in api.tokensFile",
				s.Token, s.Prefix, access.ScopeGateway)
		}
		sources[i] = gateway.Source{Prefix: s.Prefix, Token: s.Token}
	}
	return sources, nil
}

// sessionExit looks the gateway up on each call, because its report handler is built first.
func (p *process) sessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	return p.gateway.Load().SessionExit(grant, id)
}

func (p *process) signs(grant *access.Grant, host string) bool {
	return p.gateway.Load().Signs(grant, host)
}

// gatewayStatistics looks the gateway up on each call, as sessionExit does.
type gatewayStatistics struct {
	gateway   *atomic.Pointer[gateway.Gateway]
	saveState func()
}

func (s gatewayStatistics) Statistics(q sitestats.Query) v1.Statistics {
	return s.gateway.Load().Statistics(q)
}

func (s gatewayStatistics) CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	s.gateway.Load().CountReport(grant, domain, exit, kind)
}

func (s gatewayStatistics) Requests(q requestlog.Query) (v1.GatewayRequestList, error) {
	return s.gateway.Load().Requests(q)
}

// Unpause saves before it answers, or a kill would bring back a pause whose end the user has been told.
func (s gatewayStatistics) Unpause(host string) v1.Unpaused {
	result := s.gateway.Load().Unpause(host)
	s.saveState()
	return result
}
