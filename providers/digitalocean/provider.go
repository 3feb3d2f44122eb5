// Package digitalocean runs each proxy as a DigitalOcean Droplet. The API has no idempotent create,
// applies tags and firewalls late, and allows 250 requests a minute, which shapes most of the package.
// See docs/providers/digitalocean.md.
package digitalocean

import (
	"context"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/digitalocean/godo"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"

	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Type is the provider's type in the providers file.
const Type = "digitalocean"

// Provider manages the Droplets of one installation in one DigitalOcean team.
type Provider struct {
	settings     settings
	installation string
	reporter     providerkit.Reporter
	now          func() time.Time
	sleep        func(context.Context, time.Duration) error
	pool         *http.Transport
	transport    *cloudapi.Transport
	client       *godo.Client
	budget       *budget
	batches      singleflight.Group

	changes *semaphore.Weighted // limits concurrent creates and deletes
	names   *keysem.Semaphore   // orders the creates and deletes of a name
	// shared guards the firewalls. It is held from reading a firewall and the source
	// ranges until the rules are written, so that a slow call cannot restore an old address.
	shared *semaphore.Weighted

	keys      cloudapi.Cache[struct{}, []godo.DropletCreateSSHKey]
	keysSwept cloudapi.Cache[struct{}, struct{}] // see sweepKeys
	deletes   cloudapi.Cache[int, time.Time]     // when each Droplet's DELETE was sent
	gone      cloudapi.Cache[int, struct{}]      // Droplets whose deletion this provider has confirmed
	sizes     cloudapi.Cache[struct{}, []godo.Size]
	swept     cloudapi.Cache[struct{}, struct{}]
	changed   cloudapi.Cache[struct{}, struct{}] // set while creates and deletes succeed
	protected cloudapi.Cache[int, struct{}]      // Droplets that a firewall has been seen to cover
	booting   cloudapi.BootCache[godo.Droplet]
	intents   atomic.Pointer[map[string]time.Time] // see knownIntents
}

var (
	_ providers.Provider     = (*Provider)(nil)
	_ providers.Inventorier  = (*Provider)(nil)
	_ providers.Checker      = (*Provider)(nil)
	_ providers.Credentialed = (*Provider)(nil)

	_ providers.Diagnoser  = (*Provider)(nil)
	_ diagnosis.Sharer     = (*Provider)(nil)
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
		now: time.Now, sleep: sleep.For, pool: providerkit.NewTransport(),
		changes: semaphore.NewWeighted(maxChanges), names: keysem.New(1), shared: semaphore.NewWeighted(1),
	}
	p.budget = &budget{provider: p}
	p.transport = &cloudapi.Transport{
		TokenFile: s.CredentialsFile, Timeout: s.callTimeout, Budget: p.budget,
		Next: providerkit.Instrument(Type, operation, p.pool),
	}

	// Unlike NewFromToken, New does not retry. A repeated POST would create a second Droplet.
	p.client, err = godo.New(&http.Client{Transport: p.transport},
		godo.SetBaseURL(s.Endpoint), godo.SetUserAgent("egressfleet"))
	if err != nil {
		return nil, err
	}
	p.client.OnRequestCompleted(keepOnlyMessage)
	return p, nil
}

// Close closes idle connections.
func (p *Provider) Close() error {
	p.pool.CloseIdleConnections()
	return nil
}

// CredentialFiles implements providers.Credentialed.
func (p *Provider) CredentialFiles() []string { return []string{p.settings.CredentialsFile} }

// Profile implements providers.Profiler.
func (*Provider) Profile() providers.Profile {
	return providers.Profile{
		Readiness:          providers.ReadinessProvisioningWindow,
		CreateReturn:       providers.CreateSubmit,
		DeleteReturn:       providers.DeleteWaits,
		IPSource:           providers.IPDiscovered,
		GCMark:             providers.MarkWindow,
		CreatedAt:          providers.CreatedAtBackend,
		ListPartial:        providers.ListFailWhole,
		Quota:              providers.QuotaDetected,
		NotFound:           providers.NotFoundStatus404,
		PrimaryKey:         providers.KeyAllocated,
		ProvisioningState:  providers.ProvisioningNative,
		AsyncOps:           providers.AsyncTaskHandle,
		SecondaryResources: providers.SecondaryExplicit,
		Credentials:        providers.CredentialsMountedFiles,
		ClientKind:         providers.ClientVendorSDK,
		Timeouts:           providers.TimeoutsPerCall,
		Logging:            providers.LoggingTiered,
		ChildSpans:         providers.SpansTransport,
		BackendTest:        providers.TestIntegrationTag,
		UserData:           providers.UserDataASCII,
	}
}

var resourcePathRE = regexp.MustCompile(
	`/v2/(account/keys|account|actions|droplets|firewalls|images|regions|sizes|tags)(/[^/]+)?(/actions|/firewalls)?$`)

// operation names a request as the API reference does, such as "GET /droplets/{id}".
func operation(r *http.Request) string {
	match := resourcePathRE.FindStringSubmatch(r.URL.Path)
	switch {
	case match == nil:
		return r.Method
	case match[2] == "":
		return r.Method + " /" + match[1]
	default:
		return r.Method + " /" + match[1] + "/{id}" + match[3]
	}
}

// Places implements cloudapi.Placed.
func (p *Provider) Places() []string {
	return cloudapi.TokenPlaces(p.settings.Endpoint, p.settings.CredentialsFile)
}
