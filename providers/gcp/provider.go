package gcp

import (
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Type is the provider's type in the providers file.
const Type = "gcp"

var (
	_ providers.Provider     = (*Provider)(nil)
	_ providers.Inventorier  = (*Provider)(nil)
	_ providers.Checker      = (*Provider)(nil)
	_ providers.Profiler     = (*Provider)(nil)
	_ providers.Credentialed = (*Provider)(nil)
	_ providers.Firewalled   = (*Provider)(nil)
	_ providers.Diagnoser    = (*Provider)(nil)
	_ price.Sized            = (*Provider)(nil)
	_ io.Closer              = (*Provider)(nil)
)

// Provider manages the instances in one project. Its caches only save API calls, so any number
// of workers can share a configuration.
type Provider struct {
	name         string
	installation string
	reporter     providerkit.Reporter
	settings     settings
	ownTag       string // see ownTagOf
	keyFile      string // see CredentialFiles
	api          computeAPI
	stockouts    *stockouts
	cleared      *clearedFailures
	regions      *regionCache
	poll         poller
	now          func() time.Time

	warnDefaultRules sync.Once
}

// poller controls how Create and Delete wait for a change to become visible.
type poller struct {
	minInterval, maxInterval time.Duration
	timeout                  time.Duration
}

// defaultPoller covers the usual delay. If it times out, the workflow retries.
var defaultPoller = poller{minInterval: 200 * time.Millisecond, maxInterval: 2 * time.Second, timeout: 20 * time.Second}

// New validates cfg and returns a provider. It makes no API calls.
func New(ctx context.Context, name, installation string, cfg Config) (*Provider, error) {
	for key, value := range map[string]string{"name": name, "installation": installation} {
		if !resourceNameRE.MatchString(asLabel(value)) || value == "" {
			return nil, fmt.Errorf("%s: %q is not a DNS label", key, value)
		}
	}
	settings, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	api, err := newRESTAPI(ctx, settings)
	if err != nil {
		return nil, err
	}
	if settings.InsecureNoAuthentication {
		providers.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "gcp authentication is disabled",
			slog.String("provider", name), slog.String("endpoint", settings.Endpoint))
	}
	keyFile := settings.CredentialsFile
	if keyFile == "" && !settings.InsecureNoAuthentication {
		keyFile = defaultFile()
	}
	return &Provider{
		name: name, installation: installation, settings: settings, api: api,
		stockouts: newStockouts(settings.stockoutTTL), cleared: newClearedFailures(), regions: newRegionCache(),
		poll: defaultPoller, now: time.Now,
		ownTag:   ownTagOf(settings.Project, installation, name),
		keyFile:  keyFile,
		reporter: providerkit.Reporter{Type: Type, Name: name},
	}, nil
}

// CredentialFiles returns the configured file, or else that of the application default credentials if New found one.
// A new login then wakes the proxies that wait for it.
func (p *Provider) CredentialFiles() []string {
	if p.keyFile == "" {
		return nil
	}
	return []string{p.keyFile}
}

// DefaultMachineType returns the machine type of a Proxy that names none.
func (p *Provider) DefaultMachineType() string { return p.settings.MachineType }

// Close closes idle connections.
func (p *Provider) Close() error {
	p.api.close()
	return nil
}

// fail classifies, logs and wraps err.
func (p *Provider) fail(ctx context.Context, info callInfo, id string, err error) error {
	class := classify(err, info)
	if info.op == providers.OpCreate && class == providers.ErrNotFound {
		class = providers.ErrTransient // a resource vanished during the call
	}
	if class == providers.ErrQuotaExceeded && isRateLimit(err) {
		err = providers.WithRetryAfter(err, rateLimitDelay)
	}
	return p.reporter.Fail(ctx, class, info.op, id, err)
}

func (p *Provider) logDetail(ctx context.Context, msg string, attrs ...slog.Attr) {
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelDetail, "gcp "+msg, attrs...)
}

// sortedEntries iterates over m in key order.
func sortedEntries(m map[string]string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if !yield(key, m[key]) {
				return
			}
		}
	}
}

// Places implements cloudapi.Placed. The credentials do not select the project.
func (p *Provider) Places() []string {
	return []string{cloudapi.Place(p.settings.Endpoint, p.settings.Project)}
}
