// Package hetzner runs each proxy as a Hetzner Cloud server. A project may send only 3,600 requests
// an hour, which shapes most of the package. See docs/providers/hetzner.md.
package hetzner

import (
	"context"
	"net/http"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	"golang.org/x/sync/semaphore"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Type is the provider's type in the providers file.
const Type = "hetzner"

// Provider manages the servers of one installation in one Hetzner Cloud project.
type Provider struct {
	settings     settings
	installation string
	reporter     providerkit.Reporter
	now          func() time.Time
	pool         *http.Transport
	transport    *cloudapi.Transport
	client       *hcloud.Client

	// creates is held shared by each create and exclusively by cleanup.
	creates *semaphore.Weighted
	// lookup makes concurrent creates share the requests that fill attachments. It is also held from
	// reading a firewall and the source ranges until the rules are written. Otherwise a slow create or
	// listing could restore an address that SyncFirewall has just removed.
	lookup      *semaphore.Weighted
	attachments cloudapi.Cache[int, attachments] // by port
	locations   cloudapi.Cache[struct{}, []*hcloud.Location]
	serverTypes cloudapi.Cache[struct{}, []*hcloud.ServerType]
	images      cloudapi.Cache[string, []*hcloud.Image] // by name or ID
	prices      cloudapi.Cache[struct{}, schema.Pricing]
	refusals    cloudapi.Cache[offer, refusal]
	accepted    cloudapi.Cache[int64, offer] // by server, while it may be booting
	demoted     cloudapi.Cache[offer, struct{}]
	deleted     cloudapi.Cache[int64, struct{}] // servers that this provider deleted
	reconciled  cloudapi.Cache[struct{}, struct{}]
	booting     cloudapi.BootCache[hcloud.Server]
}

var (
	_ providers.Provider     = (*Provider)(nil)
	_ providers.Inventorier  = (*Provider)(nil)
	_ providers.Checker      = (*Provider)(nil)
	_ providers.Credentialed = (*Provider)(nil)
	_ providers.Billed       = (*Provider)(nil)

	_ providers.Diagnoser  = (*Provider)(nil)
	_ providers.Quoter     = (*Provider)(nil)
	_ price.Sized          = (*Provider)(nil)
	_ providers.Firewalled = (*Provider)(nil)
)

// New validates cfg and returns a provider. It sends no request.
func New(_ context.Context, name, installation string, cfg Config) (*Provider, error) {
	if err := providerkit.CheckNames(name, installation); err != nil {
		return nil, err
	}
	s, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	if err := cloudapi.CheckTokenFile(s.CredentialsFile); err != nil {
		return nil, err
	}
	p := &Provider{
		settings: s, installation: installation, reporter: providerkit.Reporter{Type: Type, Name: name},
		now: time.Now, pool: providerkit.NewTransport(),
		creates: semaphore.NewWeighted(allCreates), lookup: semaphore.NewWeighted(1),
	}
	p.transport = &cloudapi.Transport{
		TokenFile: s.CredentialsFile, Timeout: s.callTimeout,
		Budget: &throttle{now: func() time.Time { return p.now() }},
		Next:   providerkit.Instrument(Type, operation, p.pool),
	}
	p.client = hcloud.NewClient(
		hcloud.WithEndpoint(s.Endpoint),
		hcloud.WithHTTPClient(&http.Client{Transport: p.transport}),
		hcloud.WithApplication("egressfleet", ""),
		hcloud.WithRetryOpts(hcloud.RetryOpts{MaxRetries: 0}), // Temporal retries
	)
	return p, nil
}

// Close closes idle connections.
func (p *Provider) Close() error {
	p.pool.CloseIdleConnections()
	return nil
}

// CredentialFiles implements providers.Credentialed.
func (p *Provider) CredentialFiles() []string { return []string{p.settings.CredentialsFile} }

// BillingIncrement implements providers.Billed. Hetzner bills every started hour.
func (*Provider) BillingIncrement() time.Duration { return time.Hour }

// Profile implements providers.Profiler.
func (*Provider) Profile() providers.Profile {
	return providers.Profile{
		Readiness:          providers.ReadinessProvisioningWindow,
		CreateReturn:       providers.CreateSubmit,
		DeleteReturn:       providers.DeleteReturnsEarly,
		IPSource:           providers.IPAssignedAtCreate,
		GCMark:             providers.MarkNativeLabels,
		CreatedAt:          providers.CreatedAtBackend,
		ListPartial:        providers.ListFailWhole,
		Quota:              providers.QuotaDetected,
		NotFound:           providers.NotFoundErrorCode,
		PrimaryKey:         providers.KeyAllocated,
		ProvisioningState:  providers.ProvisioningNative,
		AsyncOps:           providers.AsyncTaskHandle,
		SecondaryResources: providers.SecondaryCascade,
		Credentials:        providers.CredentialsMountedFiles,
		ClientKind:         providers.ClientVendorSDK,
		Timeouts:           providers.TimeoutsPerCall,
		Logging:            providers.LoggingTiered,
		ChildSpans:         providers.SpansTransport,
		BackendTest:        providers.TestIntegrationTag,
		UserData:           providers.UserDataText,
	}
}

func (p *Provider) fail(ctx context.Context, op, id string, err error) error {
	return p.reporter.Fail(ctx, classify(err), op, id, err)
}

// Places implements cloudapi.Placed.
func (p *Provider) Places() []string {
	return cloudapi.TokenPlaces(p.settings.Endpoint, p.settings.CredentialsFile)
}
